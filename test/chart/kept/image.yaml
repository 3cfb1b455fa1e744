# Beside a digest, the repository may have a tag.
upstream:
  brokers: [kafka:9092]
image:
  repository: registry.example.com:5000/oncegate:1.2.3
  digest: sha256:0000000000000000000000000000000000000000000000000000000000000000
