# says: settings.SCHEMA_REGISTRY_URL has a login
upstream:
  brokers: [kafka:9092]
settings:
  SCHEMA_REGISTRY_URL: https://me:secret@registry:8081
