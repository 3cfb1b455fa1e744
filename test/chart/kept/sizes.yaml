# A request may be tiny, and Kubernetes itself writes 1.2Gi with m.
upstream:
  brokers: [kafka:9092]
gateway:
  enabled: true
  resources:
    requests: {memory: 128, ephemeral-storage: 100m}
    limits: {memory: 1288490188800m, cpu: 2}
sidecar:
  resources:
    requests: {memory: 64m, cpu: 0.1}
    limits: {memory: 536870912}
container:
  state:
    sizeLimit: "4096"
