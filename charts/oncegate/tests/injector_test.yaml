suite: injector
release:
  name: release
  namespace: there
capabilities:
  majorVersion: "1"
  minorVersion: "37"
set:
  image.repository: registry.example.com/oncegate
tests:
  - it: makes its certificates itself
    template: injector/deployment.yaml
    asserts:
      - contains:
          path: spec.template.spec.containers[0].args
          content: --secret=release-oncegate-injector
      - equal:
          path: spec.template.spec.automountServiceAccountToken
          value: true
      - equal:
          path: spec.template.metadata.annotations["oncegate.io/inject"]
          value: "false"

  - it: gives kube-proxy time to find a new replica
    template: injector/deployment.yaml
    asserts:
      - equal:
          path: spec.minReadySeconds
          value: 5

  - it: leaves certificates to cert-manager
    template: injector/deployment.yaml
    set:
      injector.certificates.certManager.enabled: true
    asserts:
      - contains:
          path: spec.template.spec.containers[0].args
          content: --certificates=/certificates
      - notContains:
          path: spec.template.spec.containers[0].args
          content: --secret=release-oncegate-injector
      - equal:
          path: spec.template.spec.automountServiceAccountToken
          value: false

  - it: needs no rights if cert-manager makes the certificates
    template: injector/access.yaml
    set:
      injector.certificates.certManager.enabled: true
    asserts:
      - hasDocuments:
          count: 1
      - isKind:
          of: ServiceAccount

  - it: may read and write one Secret
    template: injector/access.yaml
    documentSelector:
      path: kind
      value: Role
    asserts:
      - equal:
          path: rules
          value:
            - apiGroups: [""]
              resources: [secrets]
              resourceNames: [release-oncegate-injector]
              verbs: [get, update]

  - it: may change one webhook configuration
    template: injector/access.yaml
    documentSelector:
      path: kind
      value: ClusterRole
    asserts:
      - equal:
          path: rules
          value:
            - apiGroups: [admissionregistration.k8s.io]
              resources: [mutatingwebhookconfigurations]
              resourceNames: [release-oncegate-injector]
              verbs: [get, patch]

  - it: has no data in the Secret, so that an upgrade does not overwrite the certificate
    template: injector/access.yaml
    documentSelector:
      path: kind
      value: Secret
    asserts:
      - notExists:
          path: data
      - notExists:
          path: stringData

  - it: leaves caBundle to the injector
    template: injector/webhooks.yaml
    asserts:
      - lengthEqual:
          path: webhooks
          count: 5
      - notExists:
          path: webhooks[0].clientConfig.caBundle
      - equal:
          path: metadata.annotations
          value:
            admissions.enforcer/disabled: "true"

  - it: is asked only about objects that concern it
    template: injector/webhooks.yaml
    asserts:
      - exists:
          path: webhooks[0].matchConditions
      - exists:
          path: webhooks[1].namespaceSelector
      - exists:
          path: webhooks[2].matchConditions
      - exists:
          path: webhooks[3].namespaceSelector
      - exists:
          path: webhooks[4].matchConditions
      - equal:
          path: webhooks[1].rules
          value:
            - apiGroups: [""]
              apiVersions: [v1]
              resources: [pods]
              operations: [CREATE]
              scope: Namespaced

  - it: lets cert-manager write caBundle
    template: injector/webhooks.yaml
    set:
      injector.certificates.certManager.enabled: true
    asserts:
      - equal:
          path: metadata.annotations["cert-manager.io/inject-ca-from"]
          value: there/release-oncegate-injector

  - it: lets pods start without a sidecar if failurePolicy is Ignore
    template: injector/webhooks.yaml
    set:
      injector.failurePolicy: Ignore
    asserts:
      - equal:
          path: webhooks[2].failurePolicy
          value: Ignore
      - equal:
          path: webhooks[4].failurePolicy
          value: Ignore

  - it: asks the newest replicas first, and refuses no pod if they don't answer
    template: injector/webhooks.yaml
    asserts:
      - isSubset:
          path: webhooks[0]
          content: {name: newest.pods.oncegate.io, failurePolicy: Ignore, timeoutSeconds: 2, reinvocationPolicy: Never}
      - equal:
          path: webhooks[1].clientConfig.service
          value: {name: release-oncegate-injector, namespace: there, port: 8444, path: /pods-of-namespace}
      - isSubset:
          path: webhooks[2]
          content: {name: pods.oncegate.io, failurePolicy: Fail, timeoutSeconds: 5, reinvocationPolicy: IfNeeded}
      - equal:
          path: webhooks[3].clientConfig.service
          value: {name: release-oncegate-injector, namespace: there, port: 443, path: /pods-of-namespace}

  - it: gives the Service two different ports
    set:
      injector.port: 8444
    asserts:
      - equal:
          path: spec.ports[1].port
          value: 8443
        template: injector/service.yaml
        documentIndex: 0
      - equal:
          path: webhooks[0].clientConfig.service.port
          value: 8443
        template: injector/webhooks.yaml

  - it: can do without the second port
    set:
      injector.upgradePort: 0
    asserts:
      - lengthEqual:
          path: webhooks
          count: 3
        template: injector/webhooks.yaml
      - lengthEqual:
          path: spec.ports
          count: 1
        template: injector/service.yaml
        documentIndex: 0
      - lengthEqual:
          path: spec.template.spec.containers[0].ports
          count: 1
        template: injector/deployment.yaml

  - it: writes settings as Oncegate reads them
    template: injector/sidecar.yaml
    set:
      upstream.brokers: ["a:1", "b:2"]
      settings:
        UPSTREAM_TLS: true
        MAX_CONNECTIONS: 1000000
        LOG_LEVEL: debug
      sidecar.settings:
        STAMP: false
        LOG_LEVEL: warn
    asserts:
      - matchRegex:
          path: data["sidecar.json"]
          pattern: '"settings": \{\s+"LOG_LEVEL": "warn",\s+"MAX_CONNECTIONS": "1000000",\s+"STAMP": "off",\s+"UPSTREAM_BROKERS": "a:1,b:2",\s+"UPSTREAM_TLS": "on"\s+\}'

  - it: passes on a list of excepted topics, even if it begins with a star
    template: injector/sidecar.yaml
    set:
      settings:
        STAMP_EXCEPT: ["*", "!orders"]
    asserts:
      - matchRegex:
          path: data["sidecar.json"]
          pattern: '"STAMP_EXCEPT": "\*,!orders"'

  - it: has no PodDisruptionBudget with one replica, which could then never be evicted
    template: injector/service.yaml
    set:
      injector.replicas: 1
    asserts:
      - hasDocuments:
          count: 1

  - it: tells the sidecar which pod it is in, and lets the injector add limits
    template: injector/sidecar.yaml
    asserts:
      - matchRegex:
          path: data["sidecar.json"]
          pattern: '"name": "POD_UID",\s+"valueFrom": \{\s+"fieldRef": \{\s+"fieldPath": "metadata.uid"'
      - matchRegex:
          path: data["sidecar.json"]
          pattern: '"name": "POD_WARNINGS",\s+"valueFrom": \{\s+"fieldRef": \{\s+"fieldPath": "metadata.annotations\[.injector.oncegate.io/warnings.\]"'
      - notMatchRegex:
          path: data["sidecar.json"]
          pattern: noAddedLimits

  - it: can keep the injector from adding limits
    template: injector/sidecar.yaml
    set:
      sidecar.addLimits: false
    asserts:
      - matchRegex:
          path: data["sidecar.json"]
          pattern: '"noAddedLimits": true'

  - it: creates nothing if it is disabled
    set:
      injector.enabled: false
    templates:
      - injector/access.yaml
      - injector/certificate.yaml
      - injector/deployment.yaml
      - injector/service.yaml
      - injector/sidecar.yaml
      - injector/webhooks.yaml
    asserts:
      - hasDocuments:
          count: 0

  - it: refuses settings that must fit the pod
    template: injector/sidecar.yaml
    set:
      sidecar.settings.STATE_DIR: /tmp
    asserts:
      - failedTemplate:
          errorPattern: settings.STATE_DIR can't be set

  - it: gives no pod NET_ADMIN by default
    template: injector/sidecar.yaml
    asserts:
      - notMatchRegex:
          path: data["sidecar.json"]
          pattern: NET_ADMIN

  - it: lets pods ask for a redirect
    template: injector/sidecar.yaml
    set:
      sidecar.redirect.enabled: true
    asserts:
      - matchRegex:
          path: data["sidecar.json"]
          pattern: '(?s)"redirect": .*"NET_ADMIN".*"user": 61092'

  - it: lets the sidecars' own off win, and keeps fractions and lists
    template: injector/sidecar.yaml
    set:
      upstream.brokers: "a:1, b:2"
      settings: {STAMP: true, UPSTREAM_TLS_MIN_VERSION: 1.3, UPSTREAM_SASL_SCOPES: [a, b]}
      sidecar.settings: {STAMP: false}
    asserts:
      - matchRegex:
          path: data["sidecar.json"]
          pattern: '"STAMP": "off",\s+"UPSTREAM_BROKERS": "a:1, b:2",\s+"UPSTREAM_SASL_SCOPES": "a,b",\s+"UPSTREAM_TLS_MIN_VERSION": "1.3"'

  - it: writes sizes and times as Kubernetes reads them
    set:
      sidecar.resources.limits.memory: 1.5 GiB
      injector.certificates: {validity: 90d, certManager: {enabled: true, issuerRef: {name: company}}}
    asserts:
      - matchRegex:
          path: data["sidecar.json"]
          pattern: '"memory": "1.5Gi"'
        template: injector/sidecar.yaml
      - equal:
          path: spec.duration
          value: 2160h
        template: injector/certificate.yaml

  - it: gives all sidecars the same Secrets and volumes, and on OpenShift no ids
    template: injector/sidecar.yaml
    set:
      openShift: true
      sidecar.settingsFrom.secrets: [kafka]
      sidecar.filesSecret: files
      sidecar.extraVolumes: [{name: more, emptyDir: {}}]
      sidecar.extraVolumeMounts: [{name: more, mountPath: /more}]
    asserts:
      - matchRegex:
          path: data["sidecar.json"]
          pattern: '(?s)"mountPath": "/more".*"filesSecret": "files",\s+"secrets": \[\s+"kafka".*"volumes".*"name": "more"'
      - notMatchRegex:
          path: data["sidecar.json"]
          pattern: runAsUser|runAsGroup|GOMEMLIMIT

  - it: does not take an account's name for a password
    template: injector/sidecar.yaml
    set:
      settings:
        UPSTREAM_SASL_USER: payments@example.com
        UPSTREAM_SASL_TOKEN_COMMAND: /token --secret=kafka https://login.example.com:8443/accounts/payments@example.com
    asserts:
      - notFailedTemplate: {}
