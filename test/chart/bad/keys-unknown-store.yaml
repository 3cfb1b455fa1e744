# says: the chart has to know where idempotency keys are kept
gateway:
  enabled: true
  settingsFrom:
    secrets: [kafka]
  idempotencyKeys: [orders key observe]
