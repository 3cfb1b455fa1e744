# says: put the tag into image.tag
image:
  repository: registry.example.com:5000/oncegate:1.2.3
