# says: gateway.advertisedHost has more than the host
upstream:
  brokers: [kafka:9092]
gateway:
  enabled: true
  advertisedHost: kafka.example.com:9092
