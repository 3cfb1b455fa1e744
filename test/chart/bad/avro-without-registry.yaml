# says: a rule with avro: needs gateway.settings.SCHEMA_REGISTRY_URL
upstream:
  brokers: [kafka:9092]
gateway:
  enabled: true
  idempotencyKeys: ["orders record-key+avro:id observe"]
