suite: metrics
release:
  name: release
  namespace: there
capabilities:
  majorVersion: "1"
  minorVersion: "37"
set:
  image.repository: registry.example.com/oncegate
tests:
  - it: creates nothing for Prometheus and Grafana by default
    templates:
      - metrics/podmonitor.yaml
      - metrics/rules.yaml
      - metrics/dashboard.yaml
    asserts:
      - hasDocuments:
          count: 0

  - it: finds sidecars in all namespaces by the label that the injector gives
    template: metrics/podmonitor.yaml
    documentSelector:
      path: metadata.name
      value: release-oncegate-sidecars
    set:
      metrics.podMonitor.enabled: true
    asserts:
      - equal:
          path: spec.selector.matchLabels
          value: {oncegate.io/injected: "true"}
      - equal:
          path: spec.namespaceSelector.any
          value: true
      - equal:
          path: spec.podMetricsEndpoints[0].port
          value: oncegate-admin

  - it: watches only the gateway if there is no injector
    template: metrics/podmonitor.yaml
    set:
      metrics.podMonitor.enabled: true
      injector.enabled: false
      gateway.enabled: true
      upstream.brokers: ["kafka:9092"]
    asserts:
      - hasDocuments:
          count: 1
      - equal:
          path: metadata.name
          value: release-oncegate-gateway

  - it: does not expand the alerts' templates, which are for Prometheus
    template: metrics/rules.yaml
    set:
      metrics.rules.enabled: true
      metrics.rules.labels: {release: prometheus}
    asserts:
      - equal:
          path: metadata.labels.release
          value: prometheus
      - matchRegex:
          path: spec.groups[0].rules[0].annotations.summary
          pattern: '\{\{ \$labels.namespace \}\}'
      - notExists:
          path: spec.groups[0].rules[0].annotations.runbook_url

  - it: links each alert to its section of the user's runbook
    template: metrics/rules.yaml
    set:
      metrics.rules: {enabled: true, runbookUrl: "https://git.example.com/oncegate/docs/runbook.md"}
    asserts:
      - equal:
          path: spec.groups[0].rules[0].annotations.runbook_url
          value: https://git.example.com/oncegate/docs/runbook.md#oncegateupstreamdown

  - it: has the details, and the alerts for the person on call
    template: metrics/rules.yaml
    set:
      metrics.rules.enabled: true
    asserts:
      - lengthEqual:
          path: spec.groups
          count: 2

  - it: has only the alerts for the person on call if the details are off
    template: metrics/rules.yaml
    set:
      metrics.rules: {enabled: true, details: false, runbookUrl: "https://git.example.com/runbook.md"}
    asserts:
      - lengthEqual:
          path: spec.groups
          count: 1
      - equal:
          path: spec.groups[0].rules[0].annotations.runbook_url
          value: https://git.example.com/runbook.md#oncegatedown

  - it: has a dashboard that Grafana finds
    template: metrics/dashboard.yaml
    set:
      metrics.dashboard.enabled: true
    asserts:
      - equal:
          path: metadata.labels.grafana_dashboard
          value: "1"
      - matchRegex:
          path: data["oncegate.json"]
          pattern: '"title": "Oncegate"'
