# says: sidecar.resources.requests.memory is 80Mi, which is more than the limit of 48Mi
sidecar:
  resources:
    limits:
      memory: 48Mi
