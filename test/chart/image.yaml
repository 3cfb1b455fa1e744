# The chart in the source knows no image.
image:
  repository: registry.example.com/oncegate
