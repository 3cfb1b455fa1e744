# says: a rule with content needs gateway.settings.IDEMPOTENCY_WINDOW
upstream:
  brokers: [kafka:9092]
gateway:
  enabled: true
  idempotencyKeys: [mail content observe]
