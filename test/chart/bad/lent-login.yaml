# says: or set gateway.settings.LISTEN_OPEN=on
upstream:
  brokers: [kafka:9092]
gateway:
  enabled: true
  settings:
    UPSTREAM_SASL_MECHANISM: AWS_MSK_IAM
