# says: mount it from a Secret, and write sentinel_password_file=PATH
settings:
  IDEMPOTENCY_STORE: redis://sentinel:26379?master=main&sentinel_password=s3cr3t
