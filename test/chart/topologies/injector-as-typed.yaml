# Values as people type them, for sidecars and a gateway.
upstream:
  brokers: "PLAINTEXT://kafka-1:9092, PLAINTEXT://kafka-2,"
settings:
  LOG_LEVEL: INFO
  RAISE_ACKS: 1
  STAMP_EXCEPT: [balances, prices-*, "!prices-raw"]
  MEMORY_BUDGET_BYTES: 128Mi
  IDEMPOTENCY_WINDOW: 7 days
  IDEMPOTENCY_STORE: valkey://valkey
  IDEMPOTENCY_KEYS: ["orders Key ENFORCE # by its number", payments-* json:id observe]
container:
  state:
    sizeLimit: 200MB
sidecar:
  resources:
    limits:
      memory: 0.5 GiB
injector:
  certificates:
    validity: 90d
gateway:
  enabled: true
