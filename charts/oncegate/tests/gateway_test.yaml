suite: gateway
release:
  name: release
  namespace: there
capabilities:
  majorVersion: "1"
  minorVersion: "37"
set:
  image.repository: registry.example.com/oncegate
  gateway.enabled: true
  upstream.brokers: ["kafka:9092"]
tests:
  - it: tells clients the Service's name and a port for each broker
    template: gateway/deployment.yaml
    set:
      gateway.nodeIds: [3, 100, 7]
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: ADVERTISED_HOST, value: release-oncegate-gateway.there.svc}
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: BROKER_LISTEN_COUNT, value: "101"}
      - contains:
          path: spec.template.spec.containers[0].ports
          content: {name: broker-100, containerPort: 9193}

  - it: serves metrics on a port that no broker uses
    template: gateway/deployment.yaml
    set:
      gateway.nodeIds: [3, 100]
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: ADMIN_ADDRESS, value: ":9194"}
      - contains:
          path: spec.template.spec.containers[0].ports
          content: {name: oncegate-admin, containerPort: 9194}

  - it: serves metrics below the brokers' ports if there is no port above them
    template: gateway/deployment.yaml
    set:
      gateway.bootstrapPort: 9191
      gateway.brokerPortBase: 65535
      gateway.nodeIds: [0]
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: ADMIN_ADDRESS, value: ":9190"}

  - it: has a port in the Service for each broker
    template: gateway/service.yaml
    set:
      gateway.nodeIds: [3, 100]
    asserts:
      - equal:
          path: spec.ports
          value:
            - {name: bootstrap, port: 9092, targetPort: bootstrap}
            - {name: broker-3, port: 9096, targetPort: broker-3}
            - {name: broker-100, port: 9193, targetPort: broker-100}
      - equal:
          path: spec.sessionAffinity
          value: ClientIP

  - it: accepts connections for a moment, and gives the pod longer than Oncegate takes to end
    template: gateway/deployment.yaml
    set:
      gateway.drainSeconds: 45
    asserts:
      - equal:
          path: spec.template.spec.terminationGracePeriodSeconds
          value: 60
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: DRAIN_DELAY, value: 5s}
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: DRAIN_TIMEOUT, value: 45s}

  - it: leaves the number of replicas to the autoscaler
    template: gateway/deployment.yaml
    set:
      gateway.autoscaling.enabled: true
    asserts:
      - notExists:
          path: spec.replicas

  - it: keeps the pods that run when autoscaling is switched on
    template: gateway/deployment.yaml
    set:
      injector.enabled: false
      gateway.autoscaling.enabled: true
    kubernetesProvider:
      scheme:
        apps/v1/Deployment:
          gvr: {group: apps, version: v1, resource: deployments}
          namespaced: true
      objects:
        - apiVersion: apps/v1
          kind: Deployment
          metadata: {name: release-oncegate-gateway, namespace: there}
          spec: {replicas: 5.0} # the fake API server takes no integers
    asserts:
      - equal:
          path: spec.replicas
          value: 5

  - it: takes the Sentinels' password as a file
    template: gateway/deployment.yaml
    set:
      gateway.settings.IDEMPOTENCY_STORE: redis://sentinel:26379?master=main&sentinel_password_file=/etc/oncegate/sentinel
    asserts:
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: IDEMPOTENCY_STORE, value: "redis://sentinel:26379?master=main&sentinel_password_file=/etc/oncegate/sentinel"}

  - it: scales automatically if asked to
    template: gateway/availability.yaml
    documentIndex: 1
    set:
      gateway.autoscaling: {enabled: true, minReplicas: 3, maxReplicas: 9, cpuPercent: 50}
    asserts:
      - isKind:
          of: HorizontalPodAutoscaler
      - equal:
          path: spec.minReplicas
          value: 3
      - equal:
          path: spec.metrics[0].resource.target.averageUtilization
          value: 50

  - it: is open to its namespace only
    template: gateway/networkpolicy.yaml
    asserts:
      - equal:
          path: spec.ingress[0].from
          value:
            - podSelector: {}
      - notContains:
          path: spec.ingress[0].ports
          content: {port: oncegate-admin}

  - it: takes settings from ConfigMaps and Secrets, and its own settings override them
    template: gateway/deployment.yaml
    set:
      gateway.settingsFrom: {configMaps: [kafka], secrets: [credentials]}
      gateway.settings.UPSTREAM_SASL_MECHANISM: PLAIN
      gateway.filesSecret: certificates
    asserts:
      - equal:
          path: spec.template.spec.containers[0].envFrom
          value:
            - configMapRef: {name: kafka}
            - secretRef: {name: credentials}
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: UPSTREAM_SASL_MECHANISM, value: PLAIN}
      - contains:
          path: spec.template.spec.containers[0].volumeMounts
          content: {name: files, mountPath: /etc/oncegate, readOnly: true}

  - it: puts the rules for keys into a file that changes without a restart
    set:
      gateway.replicas: 1
      gateway.settings.IDEMPOTENCY_STORE: memory
      gateway.idempotencyKeys: ["payments-* header:idempotency-key enforce", "orders key observe"]
    asserts:
      - equal:
          path: data.rules
          value: |
            payments-* header:idempotency-key enforce
            orders key observe
        template: gateway/keys.yaml
      - contains:
          path: spec.template.spec.containers[0].env
          content: {name: IDEMPOTENCY_KEYS_FILE, value: /etc/oncegate-keys/rules}
        template: gateway/deployment.yaml
      - contains:
          path: spec.template.spec.volumes
          content: {name: keys, configMap: {name: release-oncegate-gateway-keys}}
        template: gateway/deployment.yaml

  - it: hands keys over to the next pod through the topics, if there is no shared store
    template: gateway/deployment.yaml
    set:
      gateway.replicas: 1
      gateway.idempotencyKeys: ["payments-* header:idempotency-key enforce"]
      gateway.settings.IDEMPOTENCY_STORE: memory
    asserts:
      - equal:
          path: spec.strategy
          value: {type: Recreate}

  - it: replaces one pod at a time while it only observes keys
    template: gateway/deployment.yaml
    set:
      gateway.idempotencyKeys: ["payments-* header:idempotency-key observe"]
    asserts:
      - exists:
          path: spec.strategy.rollingUpdate

  - it: takes rules with parts and options
    template: gateway/keys.yaml
    set:
      gateway.replicas: 1
      gateway.settings: {SCHEMA_REGISTRY_URL: "https://registry:8081", IDEMPOTENCY_STORE: memory}
      gateway.idempotencyKeys: ["a record-key+avro:id enforce conflict=reject missing=reject", "b cloudevents enforce window=1d12h"]
    asserts:
      - matchRegex:
          path: data.rules
          pattern: b cloudevents enforce window=1d12h

  - it: reads neither comments nor a rule's own window as a fault
    template: gateway/deployment.yaml
    set:
      gateway.settings:
        IDEMPOTENCY_KEYS: |
          # a avro:id enforce
          b content observe window=10m # later: enforce
    asserts:
      - exists:
          path: spec.strategy.rollingUpdate

  - it: replaces one pod at a time if the keys are in a shared store
    template: gateway/deployment.yaml
    set:
      gateway.settings: {IDEMPOTENCY_STORE: "redis://redis:6379"}
      gateway.idempotencyKeys: ["payments-* header:idempotency-key enforce"]
    asserts:
      - exists:
          path: spec.strategy.rollingUpdate

  - it: runs without rights that it does not need
    template: gateway/deployment.yaml
    asserts:
      - equal:
          path: spec.template.spec.automountServiceAccountToken
          value: false
      - equal:
          path: spec.template.spec.containers[0].securityContext.readOnlyRootFilesystem
          value: true
      - equal:
          path: spec.template.spec.containers[0].securityContext.runAsNonRoot
          value: true

  - it: refuses to run without a Kafka cluster
    template: gateway/deployment.yaml
    set:
      upstream.brokers: []
    asserts:
      - failedTemplate:
          errorPattern: gateway.enabled needs a Kafka cluster

  - it: refuses settings that must fit the Service
    template: gateway/deployment.yaml
    set:
      settings.ADVERTISED_HOST: kafka
    asserts:
      - failedTemplate:
          errorPattern: settings.ADVERTISED_HOST can't be set

  - it: keeps its state on a volume that one pod has at a time
    set:
      gateway.replicas: 1
      gateway.persistence: {enabled: true, size: 5GiB, storageClass: fast}
    asserts:
      - equal:
          path: spec
          value: {accessModes: [ReadWriteOnce], storageClassName: fast, resources: {requests: {storage: 5Gi}}}
        template: gateway/state.yaml
      - equal:
          path: spec.template.spec.volumes
          value: [{name: state, persistentVolumeClaim: {claimName: release-oncegate-gateway}}]
        template: gateway/deployment.yaml
      - equal:
          path: spec.strategy
          value: {type: Recreate}
        template: gateway/deployment.yaml
      - equal:
          path: spec.template.spec.securityContext.fsGroup
          value: 65532
        template: gateway/deployment.yaml

  - it: uses a claim and an account that exist
    set:
      gateway.replicas: 1
      gateway.persistence: {enabled: true, existingClaim: keys}
      gateway.serviceAccount.name: kafka
    asserts:
      - hasDocuments:
          count: 0
        template: gateway/state.yaml
      - hasDocuments:
          count: 0
        template: gateway/account.yaml
      - equal:
          path: spec.template.spec.volumes[0].persistentVolumeClaim.claimName
          value: keys
        template: gateway/deployment.yaml
      - equal:
          path: spec.template.spec.serviceAccountName
          value: kafka
        template: gateway/deployment.yaml

  - it: has an account, labels and volumes of the user's choice
    set:
      gateway.serviceAccount: {create: true, annotations: {example.com/role: kafka}}
      gateway.podLabels: {team: payments}
      gateway.extraVolumes: [{name: more, emptyDir: {}}]
      gateway.extraVolumeMounts: [{name: more, mountPath: /more}]
    asserts:
      - equal:
          path: metadata.annotations
          value: {example.com/role: kafka}
        template: gateway/account.yaml
      - equal:
          path: spec.template.spec.serviceAccountName
          value: release-oncegate-gateway
        template: gateway/deployment.yaml
      - isSubset:
          path: spec.template.metadata.labels
          content: {team: payments, app.kubernetes.io/component: gateway}
        template: gateway/deployment.yaml
      - contains:
          path: spec.template.spec.volumes
          content: {name: more, emptyDir: {}}
        template: gateway/deployment.yaml
      - contains:
          path: spec.template.spec.containers[0].volumeMounts
          content: {name: more, mountPath: /more}
        template: gateway/deployment.yaml

  - it: leaves ids to OpenShift
    template: gateway/deployment.yaml
    capabilities:
      apiVersions: [security.openshift.io/v1]
    set:
      gateway.replicas: 1
      gateway.persistence.enabled: true
    asserts:
      - notExists:
          path: spec.template.spec.securityContext
      - notExists:
          path: spec.template.spec.containers[0].securityContext.runAsUser
      - notExists:
          path: spec.template.spec.containers[0].securityContext.runAsGroup
      - equal:
          path: spec.template.spec.containers[0].securityContext.runAsNonRoot
          value: true

  - it: keeps a user id on OpenShift that was chosen
    template: gateway/deployment.yaml
    set:
      openShift: true
      container.securityContext.runAsUser: 1000
    asserts:
      - equal:
          path: spec.template.spec.containers[0].securityContext.runAsUser
          value: 1000

  - it: leaves the garbage collector's limit to Oncegate
    template: gateway/deployment.yaml
    asserts:
      - notContains:
          path: spec.template.spec.containers[0].env
          content: {name: GOMEMLIMIT}
          any: true

  - it: knows a shared store in every form
    template: gateway/deployment.yaml
    set:
      gateway.settings: {IDEMPOTENCY_STORE: '"VALKEY://valkey"'}
      gateway.idempotencyKeys: ["orders Key ENFORCE # why"]
    asserts:
      - exists:
          path: spec.strategy.rollingUpdate

  - it: takes the image's tag from the release
    template: gateway/deployment.yaml
    chart:
      appVersion: 1.2.3
    asserts:
      - equal:
          path: spec.template.spec.containers[0].image
          value: registry.example.com/oncegate:1.2.3

  - it: takes files from several Secrets
    template: gateway/deployment.yaml
    set:
      gateway.filesSecret: user, cluster-ca
    asserts:
      - equal:
          path: spec.template.spec.volumes[?(@.name == "files")].projected.sources
          value:
            - secret: {name: user}
            - secret: {name: cluster-ca}

  - it: lets a new replica wait for the shared store
    template: gateway/deployment.yaml
    set:
      gateway.idempotencyKeys: [orders key enforce]
      gateway.settings.IDEMPOTENCY_STORE: redis://redis:6379
    asserts:
      - equal:
          path: spec.template.spec.containers[0].startupProbe.exec.command
          value: [/oncegate, check, --startup]
      # A running replica stays in its Service while the store is down.
      - equal:
          path: spec.template.spec.containers[0].readinessProbe.httpGet.path
          value: /readyz

  - it: also lets it wait for a store that a Secret may name
    template: gateway/deployment.yaml
    set:
      gateway.settingsFrom.secrets: [ids]
    asserts:
      - exists:
          path: spec.template.spec.containers[0].startupProbe

  - it: has the same probe if the image's version is unknown
    template: gateway/deployment.yaml
    set:
      image.digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
      gateway.settings.IDEMPOTENCY_STORE: redis://redis:6379
    asserts:
      - equal:
          path: spec.template.spec.containers[0].startupProbe.exec.command
          value: [/oncegate, check, --startup]

  - it: does not wait for the store if the old pod ends first
    template: gateway/deployment.yaml
    set:
      gateway.replicas: 1
      gateway.persistence.enabled: true
      gateway.idempotencyKeys: [orders key enforce]
      gateway.settings.IDEMPOTENCY_STORE: redis://redis:6379
    asserts:
      - equal:
          path: spec.strategy.type
          value: Recreate
      - notExists:
          path: spec.template.spec.containers[0].startupProbe
