# Values that YAML does not read as text, and names that Oncegate has got since.
upstream:
  brokers: [kafka:9092]
gateway:
  enabled: true
  idempotencyKeys: ["a header:#id observe", "b-*  content observe"]
settings:
  UPSTREAM_SASL_CLIENT_ID: 10000000000000000
  UPSTREAM_SASL_USER: "team # 1"
  UPSTREAM_TLS: on
  STAMP: false
  MAX_FRAME_BYTES: 104857600
  IDEMPOTENCY_WINDOW: 1h
  IDEMPOTENCY_STORE: redis://$(STORE):6379?cluster=maybe
  DRAIN_DELAY: 5s
