# docs/kubernetes.md has a table with the meaning of each value. It is made from the
# descriptions in values.schema.json.

nameOverride: ""
fullnameOverride: ""
openShift: auto

image:
  repository: ""
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

upstream:
  brokers: []

settings: {}

container:
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities:
      drop: [ALL]
    seccompProfile:
      type: RuntimeDefault
  state:
    sizeLimit: 400Mi

sidecar:
  listenPort: 9092
  settings: {}
  settingsFrom:
    secrets: []
  filesSecret: ""
  extraVolumes: []
  extraVolumeMounts: []
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
    limits:
      memory: 512Mi
  addLimits: true
  startupSeconds: 120
  redirect:
    enabled: false
    user: 61092
  startAfter:
    - istio-init
    - istio-validation
    - istio-proxy
    - linkerd-init
    - linkerd-network-validator
    - linkerd-proxy
    - kuma-init
    - kuma-sidecar
    - consul-connect-inject-init
    - consul-dataplane

injector:
  enabled: true
  replicas: 2
  port: 443
  upgradePort: 8444
  failurePolicy: Fail
  timeoutSeconds: 5
  certificates:
    validity: 2160h
    certManager:
      enabled: false
      issuerRef: {}
  resources:
    requests:
      cpu: 10m
      memory: 32Mi
    limits:
      memory: 64Mi
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}

gateway:
  enabled: false
  replicas: 2
  nodeIds: [0, 1, 2]
  bootstrapPort: 9092
  brokerPortBase: 9093
  advertisedHost: ""
  drainDelaySeconds: 5
  drainSeconds: 20
  settings: {}
  settingsFrom:
    configMaps: []
    secrets: []
  filesSecret: ""
  extraVolumes: []
  extraVolumeMounts: []
  idempotencyKeys: []
  persistence:
    enabled: false
    size: 2Gi
    storageClass: ""
    existingClaim: ""
  serviceAccount:
    create: false
    name: ""
    annotations: {}
  service:
    type: ClusterIP
    annotations: {}
  podDisruptionBudget:
    maxUnavailable: 1
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 6
    cpuPercent: 70
  networkPolicy:
    enabled: true
    clients:
      - podSelector: {}
    monitoring:
      - namespaceSelector: {}
  resources:
    requests:
      cpu: 200m
      memory: 128Mi
    limits:
      memory: 768Mi
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}

metrics:
  podMonitor:
    enabled: false
    interval: 30s
    labels: {}
  rules:
    enabled: false
    runbookUrl: ""
    labels: {}
  dashboard:
    enabled: false
    labels:
      grafana_dashboard: "1"
