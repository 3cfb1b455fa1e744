# says: without https://
image:
  repository: https://registry.example.com/oncegate
