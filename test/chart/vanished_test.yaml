# OncegateDown for a gateway and an injector without a target. run.sh renders the rules.
# The rules run twice a minute. So a page without a gap is counted 20 times in 9m59s.
rule_files: [rendered.yaml]
evaluation_interval: 30s

tests:
  - name: from minute 10, no pod has an address
    interval: 30s
    input_series:
      - series: up{job="there/release-oncegate-gateway", namespace="there", pod="gateway-1", container="oncegate"}
        values: 1x19 stale
      - series: up{job="there/release-oncegate-injector", namespace="there", pod="injector-1", container="injector"}
        values: 1x19 stale
      - series: up{job="kubelet"}
        values: 1x99
    alert_rule_test:
      - alertname: OncegateDown
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: critical, page: "true", namespace: there}
            exp_annotations:
              summary: The gateway in there has no pod that answers
              description: Its clients can't write to Kafka. Its pods may have no address yet. Look at their events, and at those of its Deployment.
          - exp_labels: {severity: critical, page: "true", namespace: there, container: injector}
            exp_annotations:
              summary: The injector in there has no pod that answers
              description: Pods that ask for a sidecar can't be created, or get none. Its pods may have no address yet. Look at their events, and at those of its Deployment.
    promql_expr_test:
      - expr: sum by (container) (count_over_time(ALERTS{alertname="OncegateDown", alertstate="firing"}[1h]))
        eval_time: 11m
      - expr: sum by (container) (count_over_time(ALERTS{alertname="OncegateDown", alertstate="firing"}[9m59s]))
        eval_time: 22m
        exp_samples: [{labels: "{}", value: 20}, {labels: '{container="injector"}', value: 20}]

  - name: Prometheus has no other targets
    interval: 30s
    input_series:
      - series: up{job="there/release-oncegate-gateway", namespace="there", pod="gateway-1", container="oncegate"}
        values: 1x19 stale
    promql_expr_test:
      - expr: count(ALERTS{alertname="OncegateDown", alertstate="firing"})
        eval_time: 13m
        exp_samples: [{labels: "{}", value: 1}]

  - name: the machine fails at minute 10, its pod goes at 16, the next has an address at 20, and answers at 24
    interval: 30s
    input_series:
      - series: up{job="there/release-oncegate-gateway", namespace="there", pod="gateway-1", container="oncegate"}
        values: 1x19 0x11 stale
      - series: up{job="there/release-oncegate-gateway", namespace="there", pod="gateway-2", container="oncegate"}
        values: _x40 0x7 1x39
      - series: up{job="there/release-oncegate-injector", namespace="there", pod="injector-1", container="injector"}
        values: 1x19 0x11 stale
      - series: up{job="there/release-oncegate-injector", namespace="there", pod="injector-2", container="injector"}
        values: _x40 0x7 1x39
      - series: up{job="kubelet"}
        values: 1x99
    alert_rule_test:
      - alertname: OncegateDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, page: "true", namespace: there}
            exp_annotations:
              summary: "Oncegates in there that don't answer: 1"
              description: Their applications can't write to Kafka. The query up{container="oncegate"} == 0 names the pods. Look at their events, and at the log of the last run.
          - exp_labels: {severity: critical, page: "true", namespace: there, container: injector}
            exp_annotations:
              summary: "Injectors in there that don't answer: 1"
              description: Pods that ask for a sidecar can't be created, or get none. Running pods are not affected. The query up{container="injector"} == 0 names the pods. Look at their events, and at the log of the last run.
    promql_expr_test:
      - expr: sum by (container) (count_over_time(ALERTS{alertname="OncegateDown", alertstate="firing"}[9m59s]))
        eval_time: 23m
        exp_samples: [{labels: "{}", value: 20}, {labels: '{container="injector"}', value: 20}]
      - expr: sum by (container) (count_over_time(ALERTS{alertname="OncegateDown", alertstate="firing"}[14m]))
        eval_time: 40m

  - name: the only pod is replaced, with a minute in between
    interval: 30s
    input_series:
      - series: up{job="there/release-oncegate-gateway", namespace="there", pod="gateway-1", container="oncegate"}
        values: 1x19 stale
      - series: up{job="there/release-oncegate-gateway", namespace="there", pod="gateway-2", container="oncegate"}
        values: _x22 0 1x39
      - series: up{job="there/release-oncegate-injector", namespace="there", pod="injector-1", container="injector"}
        values: 1x19 stale
      - series: up{job="there/release-oncegate-injector", namespace="there", pod="injector-2", container="injector"}
        values: _x22 0 1x39
      - series: up{job="kubelet"}
        values: 1x99
    promql_expr_test:
      - expr: sum by (container) (count_over_time(ALERTS{alertname="OncegateDown", alertstate="firing"}[1h]))
        eval_time: 25m

  - name: one of two pods goes
    interval: 30s
    input_series:
      - series: up{job="there/release-oncegate-gateway", namespace="there", pod="gateway-1", container="oncegate"}
        values: 1x19 stale
      - series: up{job="there/release-oncegate-gateway", namespace="there", pod="gateway-2", container="oncegate"}
        values: 1x99
      - series: up{job="there/release-oncegate-injector", namespace="there", pod="injector-1", container="injector"}
        values: 1x19 stale
      - series: up{job="there/release-oncegate-injector", namespace="there", pod="injector-2", container="injector"}
        values: 1x99
      - series: up{job="kubelet"}
        values: 1x99
    promql_expr_test:
      - expr: sum by (container) (count_over_time(ALERTS{alertname="OncegateDown", alertstate="firing"}[1h]))
        eval_time: 25m

  - name: nothing has been scraped yet
    interval: 30s
    input_series:
      - series: up{job="kubelet"}
        values: 1x99
    promql_expr_test:
      - expr: sum by (container) (count_over_time(ALERTS{alertname="OncegateDown", alertstate="firing"}[1h]))
        eval_time: 25m

  - name: Prometheus is down for ten minutes, and then comes to other targets first
    interval: 30s
    input_series:
      - series: up{job="there/release-oncegate-gateway", namespace="there", pod="gateway-1", container="oncegate"}
        values: 1x19 _x21 1x39
      - series: up{job="there/release-oncegate-injector", namespace="there", pod="injector-1", container="injector"}
        values: 1x19 _x21 1x39
      - series: up{job="kubelet"}
        values: 1x19 _x20 1x39
    promql_expr_test:
      - expr: sum by (container) (count_over_time(ALERTS{alertname="OncegateDown", alertstate="firing"}[1h]))
        eval_time: 25m

  - name: both are scaled to zero at minute 10
    interval: 1m
    input_series:
      - series: up{job="there/release-oncegate-gateway", namespace="there", pod="gateway-1", container="oncegate"}
        values: 1x9 stale
      - series: up{job="there/release-oncegate-injector", namespace="there", pod="injector-1", container="injector"}
        values: 1x9 stale
      - series: up{job="kubelet"}
        values: 1x1500
    promql_expr_test:
      - expr: sum by (container) (count_over_time(ALERTS{alertname="OncegateDown", alertstate="firing"}[9m59s]))
        eval_time: 24h
        exp_samples: [{labels: "{}", value: 20}, {labels: '{container="injector"}', value: 20}]
      - expr: sum by (container) (count_over_time(ALERTS{alertname="OncegateDown", alertstate="firing"}[9m59s]))
        eval_time: 24h20m
