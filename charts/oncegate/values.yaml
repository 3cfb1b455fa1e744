# README.md has these values as a table. The comments are generated from values.schema.json:
# go test ./test/chart -update

# replaces the chart in objects' names
nameOverride: ""
# replaces release and chart in objects' names
fullnameOverride: ""
# leaves user and group ids to OpenShift; auto asks the cluster
openShift: auto

# the image of sidecars, injector and gateway
image:
  # the image's repository; if empty, the one that make publish has pushed to. Required for the
  # chart in a clone
  repository: ""
  # the image's tag; if empty, the chart's appVersion, or the published digest if repository is
  # empty too
  tag: ""
  # a digest to use instead of the tag
  digest: ""
  # when the image is pulled
  pullPolicy: IfNotPresent
  # Secrets to pull the image; for sidecars, the application's pod must name them
  pullSecrets: []

# the Kafka cluster
upstream:
  # bootstrap addresses of the Kafka cluster
  brokers: []

# settings (docs/reference/settings.md) of sidecars and gateway
settings: {}

# settings that the containers of sidecars, injector and gateway have in common
container:
  # security context of sidecars, injector and gateway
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
  # the emptyDir for STATE_DIR
  state:
    # size limit of the emptyDir for STATE_DIR
    sizeLimit: 400Mi

# the container that is injected
sidecar:
  # the bootstrap port at 127.0.0.1; the brokers' ports follow it
  listenPort: 9092
  # settings of sidecars; they override settings
  settings: {}
  # objects whose keys are settings
  settingsFrom:
    # the default for `oncegate.io/secret`
    secrets: []
  # the default for `oncegate.io/files`
  filesSecret: ""
  # further volumes; if the pod has a volume of the same name, that one is used
  extraVolumes: []
  # further mounts of the sidecar
  extraVolumeMounts: []
  # resources of a sidecar; the requests suit ten Produce requests a second, and a limit of 512Mi is
  # raised where the settings need more
  resources:
    requests:
      cpu: 60m
      memory: 80Mi
    limits:
      memory: 512Mi
  # whether the sidecar gets a CPU or memory limit if all other containers of its pod have one
  addLimits: true
  # seconds that a new pod's sidecar waits for Kafka, the store and lost ids, before it is restarted
  startupSeconds: 120
  # sends the connections of applications to their sidecars
  redirect:
    # whether pods may ask for a redirect (docs/kubernetes.md#redirect)
    enabled: false
    # the sidecar's uid in pods with a redirect; the application must have another one
    user: 61092
  # init containers that start before the sidecar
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

# the admission webhook that puts sidecars into pods
injector:
  # whether to install the injector
  enabled: true
  # number of replicas
  replicas: 2
  # port of the injector's Service
  port: 443
  # a second port (docs/kubernetes.md#the-injector) of the injector, which is used during upgrades;
  # 0 for none
  upgradePort: 8444
  # what happens to pods while no injector answers
  failurePolicy: Fail
  # how long the API server waits for the injector
  timeoutSeconds: 5
  # the injector's certificate
  certificates:
    # how long a certificate is valid; it is replaced after two thirds of this time
    validity: 2160h
    # cert-manager instead of certificates that the injector makes itself
    certManager:
      # whether cert-manager makes the certificate
      enabled: false
      # its issuer; if empty, a self-signed one
      issuerRef: {}
  # resources of the injector
  resources:
    requests:
      cpu: 10m
      memory: 32Mi
    limits:
      memory: 64Mi
  # priority class of the pods
  priorityClassName: ""
  # labels of the pods
  podLabels: {}
  # annotations of the pods
  podAnnotations: {}
  # labels of the nodes, besides kubernetes.io/os=linux
  nodeSelector: {}
  # taints that the pods tolerate
  tolerations: []
  # affinity of the pods
  affinity: {}

# a Deployment that clients connect to over the network, for clients that can't have a sidecar; it
# promises less
gateway:
  # whether to install a gateway
  enabled: false
  # number of replicas without autoscaling; set it to 1 if Kafka has no idempotence
  replicas: 2
  # node ids of all brokers
  nodeIds: [0, 1, 2]
  # the bootstrap port
  bootstrapPort: 9092
  # broker n has the port brokerPortBase + n
  brokerPortBase: 9093
  # the host that clients are told; if empty, the Service's name
  advertisedHost: ""
  # DRAIN_DELAY in seconds
  drainDelaySeconds: 5
  # DRAIN_TIMEOUT in seconds; the pod's grace period is this plus drainDelaySeconds plus 10
  drainSeconds: 20
  # settings of the gateway; they override settings
  settings: {}
  # objects whose keys are settings; all other settings override them
  settingsFrom:
    # ConfigMaps whose entries are settings; settings from any other place override them
    configMaps: []
    # Secrets whose entries are settings
    secrets: []
  # a Secret whose entries become files in /etc/oncegate, such as certificates; commas separate
  # several
  filesSecret: ""
  # further volumes
  extraVolumes: []
  # further mounts
  extraVolumeMounts: []
  # rules for ids (docs/ids.md), such as `payments-*,!*-retry* json:id observe window=7d`; a change
  # needs no restart, unless the list was empty or becomes empty
  idempotencyKeys: []
  # a persistent volume for STATE_DIR
  persistence:
    # whether STATE_DIR is on a persistent volume; needs one replica
    enabled: false
    # the volume's size
    size: 2Gi
    # the volume's class
    storageClass: ""
    # an existing claim to use
    existingClaim: ""
  # the gateway's ServiceAccount
  serviceAccount:
    # whether to create a ServiceAccount
    create: false
    # its name, or that of an existing one
    name: ""
    # the account's annotations, such as `eks.amazonaws.com/role-arn`
    annotations: {}
  # the gateway's Service
  service:
    # type of the Service
    type: ClusterIP
    # annotations of the Service
    annotations: {}
  # the gateway's PodDisruptionBudget
  podDisruptionBudget:
    # how many replicas may be evicted at once
    maxUnavailable: 1
  # the gateway's HorizontalPodAutoscaler
  autoscaling:
    # whether to scale automatically
    enabled: false
    # lowest number of replicas
    minReplicas: 2
    # highest number of replicas
    maxReplicas: 6
    # target CPU usage, in percent of the request
    cpuPercent: 70
  # limits who can connect to the gateway
  networkPolicy:
    # whether to limit who can connect
    enabled: true
    # NetworkPolicy peers that may connect to the Kafka ports
    clients:
      - podSelector: {}
    # NetworkPolicy peers that may read the metrics
    monitoring:
      - namespaceSelector: {}
  # resources of the gateway
  resources:
    requests:
      cpu: 200m
      memory: 128Mi
    limits:
      memory: 768Mi
  # priority class of the pods
  priorityClassName: ""
  # labels of the pods
  podLabels: {}
  # annotations of the pods
  podAnnotations: {}
  # labels of the nodes, besides kubernetes.io/os=linux
  nodeSelector: {}
  # taints that the pods tolerate
  tolerations: []
  # affinity of the pods
  affinity: {}

# objects for Prometheus and Grafana
metrics:
  # PodMonitors for sidecars, injector and gateway
  podMonitor:
    # whether to create PodMonitors
    enabled: false
    # how often Prometheus reads the metrics
    interval: 30s
    # labels by which Prometheus selects them
    labels: {}
  # a PrometheusRule with alerts
  rules:
    # whether to create a PrometheusRule with alerts
    enabled: false
    # whether to add the detailed alerts, most of which fire for each pod, to the five for the
    # person on call
    details: true
    # the address of your copy of the runbook; alerts add their anchors
    runbookUrl: ""
    # labels by which Prometheus selects it
    labels: {}
  # a ConfigMap with a Grafana dashboard
  dashboard:
    # whether to create Grafana's dashboard
    enabled: false
    # labels by which Grafana finds it
    labels:
      grafana_dashboard: "1"
