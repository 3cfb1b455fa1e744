# Secrets that Oncegate has no setting for, or that are a part of one.
upstream:
  brokers: [kafka:9092]
gateway:
  enabled: true
  settings:
    LISTEN_OPEN: on
settings:
  AWS_SECRET_ACCESS_KEY: s3cr3t
  AWS_SESSION_TOKEN: s3cr3t
  HTTPS_PROXY: http://me:s3cr3t@proxy:3128
  UPSTREAM_SASL_MECHANISM: OAUTHBEARER
  UPSTREAM_SASL_EXTENSIONS: token=s3cr3t
  UPSTREAM_SASL_TOKEN_COMMAND: /bin/get --for a:b@c
  UPSTREAM_SASL_TOKEN_URL: https://login:8443/t?user=me@example.com&auth=1
