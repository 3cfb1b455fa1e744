# One gateway that keeps its keys on a persistent volume, and logs in to MSK with its own account.
upstream:
  brokers: [kafka:9098]
injector:
  enabled: false
gateway:
  enabled: true
  replicas: 1
  settings:
    UPSTREAM_TLS: on
    UPSTREAM_SASL_MECHANISM: AWS_MSK_IAM
    UPSTREAM_SASL_AWS_REGION: eu-west-1
    LISTEN_OPEN: on
    IDEMPOTENCY_STORE: memory
  idempotencyKeys: [payments-* header:idempotency-key enforce]
  persistence:
    enabled: true
    size: 5GiB
    storageClass: gp3
  serviceAccount:
    create: true
    annotations:
      eks.amazonaws.com/role-arn: arn:aws:iam::111122223333:role/oncegate
  podLabels:
    team: payments
  extraVolumes:
    - name: authorities
      configMap:
        name: authorities
  extraVolumeMounts:
    - name: authorities
      mountPath: /authorities
      readOnly: true
