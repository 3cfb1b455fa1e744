# A gateway that scales automatically, for clients outside the cluster, with credentials
# from a Secret. Its clients log in.
injector:
  enabled: false
gateway:
  enabled: true
  nodeIds: [1, 2, 3, 100]
  advertisedHost: kafka.example.com
  service:
    type: LoadBalancer
    annotations:
      example.com/internal: "true"
  settings:
    IDEMPOTENCY_STORE: redis://redis:6379
    UPSTREAM_TLS: on
    UPSTREAM_TLS_CA_FILE: /etc/oncegate/ca.pem
    UPSTREAM_SASL_MECHANISM: SCRAM-SHA-512
    LISTEN_TLS_CERT_FILE: /etc/oncegate/cert.pem
    LISTEN_TLS_KEY_FILE: /etc/oncegate/key.pem
    LISTEN_SASL_FILE: /etc/oncegate/users
  settingsFrom:
    configMaps: [kafka]
    secrets: [kafka-credentials]
  filesSecret: kafka-certificates
  idempotencyKeys:
    - payments-* header:idempotency-key enforce
    - orders key observe
  autoscaling:
    enabled: true
  podDisruptionBudget:
    maxUnavailable: 25%
  networkPolicy:
    clients:
      - ipBlock:
          cidr: 10.0.0.0/8
    monitoring: []
