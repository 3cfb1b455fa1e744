# says: each replica would have idempotency keys of its own
upstream:
  brokers: [kafka:9092]
gateway:
  enabled: true
  idempotencyKeys: [orders key enforce]
