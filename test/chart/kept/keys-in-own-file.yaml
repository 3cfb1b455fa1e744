# The file may only have rules with observe.
upstream:
  brokers: [kafka:9092]
gateway:
  enabled: true
  settings:
    IDEMPOTENCY_KEYS_FILE: /etc/oncegate/rules
