# says: 'orders json:id enforce ttl=7d' does not match pattern
gateway:
  enabled: true
  idempotencyKeys: ["orders json:id enforce ttl=7d"]
