# One gateway with idempotency keys of its own.
upstream:
  brokers: [kafka:9092]
injector:
  enabled: false
gateway:
  enabled: true
  replicas: 1
  settings:
    IDEMPOTENCY_STORE: memory
  idempotencyKeys:
    - payments-* header:idempotency-key enforce
