# says: an enforced rule needs gateway.settings.IDEMPOTENCY_STORE
upstream:
  brokers: [kafka:9092]
gateway:
  enabled: true
  replicas: 1
  idempotencyKeys: [orders key enforce]
