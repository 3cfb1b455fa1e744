# Each page fires once for a namespace, and ends with its cause. test/alerts plays real incidents.
rule_files: [../../charts/oncegate/files/rules.yaml]
evaluation_interval: 30s

tests:
  - name: two sidecars are down for ten minutes
    interval: 30s
    input_series:
      - series: up{namespace="pay", pod="a", container="oncegate"}
        values: 1x9 0x19 1x9
      - series: up{namespace="pay", pod="b", container="oncegate"}
        values: 1x9 0x19 1x9
      - series: up{namespace="pay", pod="c", container="oncegate"}
        values: 1x39
      - series: up{namespace="pay", pod="d", container="shop"}
        values: 0x39
    alert_rule_test:
      - alertname: OncegateDown
        eval_time: 6m
      - alertname: OncegateDown
        eval_time: 7m30s
        exp_alerts:
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Oncegates in pay that don't answer: 2"
              description: Their applications can't write to Kafka. The query up{container="oncegate"} == 0 names the pods. Look at their events, and at the log of the last run.
      - alertname: OncegateDown
        eval_time: 14m30s
        exp_alerts:
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Oncegates in pay that don't answer: 2"
              description: Their applications can't write to Kafka. The query up{container="oncegate"} == 0 names the pods. Look at their events, and at the log of the last run.
      - alertname: OncegateDown
        eval_time: 16m

  - name: a sidecar in a crash loop answers now and then
    interval: 30s
    input_series:
      - series: up{namespace="pay", pod="a", container="oncegate"}
        values: 1x9 0 0 0 1 0 0 0 0 1 0 0 0
    alert_rule_test:
      - alertname: OncegateDown
        eval_time: 10m30s
        exp_alerts:
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Oncegates in pay that don't answer: 1"
              description: Their applications can't write to Kafka. The query up{container="oncegate"} == 0 names the pods. Look at their events, and at the log of the last run.

  - name: a Prometheus that scrapes once a minute
    interval: 1m
    input_series:
      - series: up{namespace="pay", pod="a", container="oncegate"}
        values: 1x4 0x9
    alert_rule_test:
      - alertname: OncegateDown
        eval_time: 6m
      - alertname: OncegateDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Oncegates in pay that don't answer: 1"
              description: Their applications can't write to Kafka. The query up{container="oncegate"} == 0 names the pods. Look at their events, and at the log of the last run.

  - name: in a rollout, some pod is always starting or ending
    interval: 30s
    input_series:
      - series: up{namespace="pay", pod="old-a", container="oncegate"}
        values: 1x9 0 0 stale
      - series: up{namespace="pay", pod="old-b", container="oncegate"}
        values: 1x11 0 0 stale
      - series: up{namespace="pay", pod="old-c", container="oncegate"}
        values: 1x13 0 0 stale
      - series: up{namespace="pay", pod="new-a", container="oncegate"}
        values: _x9 0 0 0 1x9
      - series: up{namespace="pay", pod="new-b", container="oncegate"}
        values: _x12 0 0 0 1x9
      - series: oncegate_verdict{namespace="pay", pod="old-a", level="writes_fail"}
        values: 0x7 1 1 stale
      - series: oncegate_verdict{namespace="pay", pod="old-b", level="writes_fail"}
        values: 0x9 1 1 stale
      - series: oncegate_verdict{namespace="pay", pod="old-c", level="writes_fail"}
        values: 0x11 1 1 stale
      - series: oncegate_verdict{namespace="pay", pod="new-a", level="writes_fail"}
        values: _x12 1 1 0x9
      - series: oncegate_verdict{namespace="pay", pod="new-b", level="writes_fail"}
        values: _x15 1 1 0x9
    alert_rule_test:
      - alertname: OncegateDown
        eval_time: 5m30s
      - alertname: OncegateDown
        eval_time: 6m30s
      - alertname: OncegateDown
        eval_time: 7m
      - alertname: OncegateDown
        eval_time: 8m
      - alertname: OncegateWritesFail
        eval_time: 5m30s
      - alertname: OncegateWritesFail
        eval_time: 6m30s
      - alertname: OncegateWritesFail
        eval_time: 7m
      - alertname: OncegateWritesFail
        eval_time: 8m

  - name: writes fail for a minute, and later for long
    interval: 30s
    input_series:
      - series: oncegate_verdict{namespace="pay", pod="a", level="writes_fail"}
        values: 0x9 1 1 1 0x6 1x9 0x9
      - series: oncegate_verdict{namespace="pay", pod="b", level="writes_fail"}
        values: 0x9 1 1 1 0x6 1x9 0x9
      - series: oncegate_verdict{namespace="pay", pod="c", level="writes_fail"}
        values: 0x9 1 1 1 0x6 1x9 0x9
    alert_rule_test:
      - alertname: OncegateWritesFail
        eval_time: 6m
      - alertname: OncegateWritesFail
        eval_time: 7m
      - alertname: OncegateWritesFail
        eval_time: 12m30s
        exp_alerts:
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Pods in pay whose writes fail: 3"
              description: Producers wait or get errors. Often Kafka or the shared store is down. The status page and the log of each pod name the cause.
      - alertname: OncegateWritesFail
        eval_time: 16m

  - name: a pod is replaced while its writes fail
    interval: 30s
    input_series:
      - series: oncegate_verdict{namespace="pay", pod="a", level="writes_fail"}
        values: 1x9 stale
    alert_rule_test:
      - alertname: OncegateWritesFail
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Pods in pay whose writes fail: 1"
              description: Producers wait or get errors. Often Kafka or the shared store is down. The status page and the log of each pod name the cause.
      - alertname: OncegateWritesFail
        eval_time: 6m

  - name: an outage does not end the page for a conflict, but the decision does
    interval: 30s
    input_series:
      - series: oncegate_verdict{namespace="pay", pod="a", level="may_be_lost"}
        values: 0x3 1x5 0x19
      - series: oncegate_needs_attention{namespace="pay", pod="a", level="may_be_lost"}
        values: 0x3 1x15 0x9
    alert_rule_test:
      - alertname: OncegateMessagesMayBeLost
        eval_time: 2m30s
      - alertname: OncegateMessagesMayBeLost
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Pods in pay that say that messages may be lost: 1"
              description: Messages were acknowledged, and may be missing in their topic. Often a skipped conflict waits for a decision. Read the status page of such a pod before you replace it.
      - alertname: OncegateMessagesMayBeLost
        eval_time: 10m

  - name: one pod is not protected, and another only observes
    interval: 30s
    input_series:
      - series: oncegate_verdict{namespace="pay", pod="a", level="not_protected"}
        values: 1x29
      - series: oncegate_needs_attention{namespace="pay", pod="a", level="not_protected"}
        values: 1x19 0x9
      - series: oncegate_verdict{namespace="pay", pod="b", level="not_protected"}
        values: 1x29
      - series: oncegate_needs_attention{namespace="pay", pod="b", level="not_protected"}
        values: 0x29
    alert_rule_test:
      - alertname: OncegatePodsNotProtected
        eval_time: 1m
      - alertname: OncegatePodsNotProtected
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, page: "true", namespace: pay}
            exp_annotations:
              summary: "Pods in pay that are not protected: 1"
              description: Writes succeed, but messages can be stored twice. The status page and the log of each pod say why, and what to do.
      - alertname: OncegatePodsNotProtected
        eval_time: 10m

  - name: sidecars of an older release have only the verdict
    interval: 30s
    input_series:
      - series: oncegate_verdict{namespace="pay", pod="a", level="not_protected"}
        values: 1x19
      - series: oncegate_verdict{namespace="pay", pod="b", level="may_be_lost"}
        values: 1x19
    alert_rule_test:
      - alertname: OncegatePodsNotProtected
        eval_time: 5m
      - alertname: OncegateMessagesMayBeLost
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Pods in pay that say that messages may be lost: 1"
              description: Messages were acknowledged, and may be missing in their topic. Often a skipped conflict waits for a decision. Read the status page of such a pod before you replace it.

  - name: the store fills up, and STATE_DIR is full for a moment, and then for long
    interval: 30s
    input_series:
      - series: oncegate_keys_store_memory_ratio{namespace="pay", pod="a"}
        values: 0.7x9 0.85x9 0.4x29
      - series: oncegate_keys_store_memory_ratio{namespace="pay", pod="b"}
        values: 0.7x9 0.85x9 0.4x29
      - series: oncegate_journal_errors_total{namespace="pay", pod="a"}
        values: 0x1 1x27 2+5x9 47x9
    alert_rule_test:
      - alertname: OncegateRunningOut
        eval_time: 4m
      - alertname: OncegateRunningOut
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, page: "true", namespace: pay}
            exp_annotations:
              summary: "Pods in pay for which something runs out: 2"
              description: The shared store is 80% full, STATE_DIR can't be written, or the injector's certificate expires within a week.
      - alertname: OncegateRunningOut
        eval_time: 10m
      - alertname: OncegateRunningOut
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning, page: "true", namespace: pay}
            exp_annotations:
              summary: "Pods in pay for which something runs out: 1"
              description: The shared store is 80% full, STATE_DIR can't be written, or the injector's certificate expires within a week.
      - alertname: OncegateRunningOut
        eval_time: 20m

  - name: the injector's certificate is not replaced
    interval: 30s
    input_series:
      - series: oncegate_injector_certificate_expiry_timestamp_seconds{namespace="oncegate", pod="a"}
        values: 86400x9
      - series: oncegate_injector_certificate_expiry_timestamp_seconds{namespace="oncegate", pod="b"}
        values: 7776000x9
    alert_rule_test:
      - alertname: OncegateRunningOut
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, page: "true", namespace: oncegate}
            exp_annotations:
              summary: "Pods in oncegate for which something runs out: 1"
              description: The shared store is 80% full, STATE_DIR can't be written, or the injector's certificate expires within a week.

  - name: one good scrape does not end the page for a crash loop
    interval: 30s
    input_series:
      - series: up{namespace="pay", pod="a", container="oncegate"}
        values: 1x3 0x7 1 0 0 1 0 0 1x9
    alert_rule_test:
      - alertname: OncegateDown
        eval_time: 6m
        exp_alerts: &page1
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Oncegates in pay that don't answer: 1"
              description: Their applications can't write to Kafka. The query up{container="oncegate"} == 0 names the pods. Look at their events, and at the log of the last run.
      - alertname: OncegateDown
        eval_time: 6m30s
        exp_alerts: *page1
      - alertname: OncegateDown
        eval_time: 7m30s
        exp_alerts: *page1
      - alertname: OncegateDown
        eval_time: 8m
        exp_alerts: *page1
      - alertname: OncegateDown
        eval_time: 10m

  - name: two jobs scrape one pod
    interval: 30s
    input_series:
      - series: up{namespace="pay", pod="a", container="oncegate", job="one"}
        values: 0x9
      - series: up{namespace="pay", pod="a", container="oncegate", job="two"}
        values: 0x9
      - series: oncegate_verdict{namespace="pay", pod="b", level="writes_fail", job="one"}
        values: 1x9
      - series: oncegate_verdict{namespace="pay", pod="b", level="writes_fail", job="two"}
        values: 1x9
    alert_rule_test:
      - alertname: OncegateDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Oncegates in pay that don't answer: 1"
              description: Their applications can't write to Kafka. The query up{container="oncegate"} == 0 names the pods. Look at their events, and at the log of the last run.
      - alertname: OncegateWritesFail
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Pods in pay whose writes fail: 1"
              description: Producers wait or get errors. Often Kafka or the shared store is down. The status page and the log of each pod name the cause.

  - name: one injector is down, and then both
    interval: 30s
    input_series:
      - series: up{namespace="pay", pod="a", container="injector", job="pay/oncegate-injector"}
        values: 1x3 0x29
      - series: up{namespace="pay", pod="b", container="injector", job="pay/oncegate-injector"}
        values: 1x13 0x9 1x9
      - series: up{namespace="pay", pod="c", container="injector", job="mesh"}
        values: 0x33
    alert_rule_test:
      - alertname: OncegateDown
        eval_time: 6m
      - alertname: OncegateDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, page: "true", namespace: pay, container: injector}
            exp_annotations:
              summary: "Injectors in pay that don't answer: 2"
              description: Pods that ask for a sidecar can't be created, or get none. Running pods are not affected. The query up{container="injector"} == 0 names the pods. Look at their events, and at the log of the last run.
      - alertname: OncegateDown
        eval_time: 13m

  - name: the pods are replaced during an outage
    interval: 30s
    input_series:
      - series: oncegate_verdict{namespace="pay", pod="old", level="writes_fail"}
        values: 0x9 1x6 stale
      - series: oncegate_verdict{namespace="pay", pod="new", level="writes_fail"}
        values: _x18 1x7 0x9
    alert_rule_test:
      - alertname: OncegateWritesFail
        eval_time: 8m
        exp_alerts: &page2
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Pods in pay whose writes fail: 1"
              description: Producers wait or get errors. Often Kafka or the shared store is down. The status page and the log of each pod name the cause.
      - alertname: OncegateWritesFail
        eval_time: 8m30s
        exp_alerts: *page2
      - alertname: OncegateWritesFail
        eval_time: 9m
        exp_alerts: *page2
      - alertname: OncegateWritesFail
        eval_time: 10m
        exp_alerts: *page2
      - alertname: OncegateWritesFail
        eval_time: 14m

  - name: the store is back for one scrape
    interval: 30s
    input_series:
      - series: oncegate_verdict{namespace="pay", pod="a", level="writes_fail"}
        values: 0x9 1x5 0 1x4 0 1x4 0x9
    alert_rule_test:
      - alertname: OncegateWritesFail
        eval_time: 8m
        exp_alerts: &page3
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Pods in pay whose writes fail: 1"
              description: Producers wait or get errors. Often Kafka or the shared store is down. The status page and the log of each pod name the cause.
      - alertname: OncegateWritesFail
        eval_time: 8m30s
        exp_alerts: *page3
      - alertname: OncegateWritesFail
        eval_time: 11m
        exp_alerts: *page3
      - alertname: OncegateWritesFail
        eval_time: 15m

  - name: Jobs fail one after the other, beside a pod that is well
    interval: 30s
    input_series:
      - series: oncegate_verdict{namespace="pay", pod="web", level="writes_fail"}
        values: 0x19
      - series: oncegate_verdict{namespace="pay", pod="job-0", level="writes_fail"}
        values: 1 stale
      - series: oncegate_verdict{namespace="pay", pod="job-1", level="writes_fail"}
        values: _x2 1 stale
      - series: oncegate_verdict{namespace="pay", pod="job-2", level="writes_fail"}
        values: _x4 1 stale
      - series: oncegate_verdict{namespace="pay", pod="job-3", level="writes_fail"}
        values: _x6 1 stale
      - series: oncegate_verdict{namespace="pay", pod="job-4", level="writes_fail"}
        values: _x8 1 stale
      - series: oncegate_verdict{namespace="pay", pod="job-5", level="writes_fail"}
        values: _x10 0 stale
    alert_rule_test:
      - alertname: OncegateWritesFail
        eval_time: 1m
      - alertname: OncegateWritesFail
        eval_time: 3m
        exp_alerts: &page4
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Pods in pay whose writes fail: 1"
              description: Producers wait or get errors. Often Kafka or the shared store is down. The status page and the log of each pod name the cause.
      - alertname: OncegateWritesFail
        eval_time: 3m30s
        exp_alerts: *page4
      - alertname: OncegateWritesFail
        eval_time: 4m
        exp_alerts: *page4
      - alertname: OncegateWritesFail
        eval_time: 5m30s

  - name: in a long rollout, each new pod fails at first
    interval: 30s
    input_series:
      - series: oncegate_verdict{namespace="pay", pod="new-0", level="writes_fail"}
        values: 1 1 0x19
      - series: oncegate_verdict{namespace="pay", pod="new-1", level="writes_fail"}
        values: _x2 1 1 0x19
      - series: oncegate_verdict{namespace="pay", pod="new-2", level="writes_fail"}
        values: _x4 1 1 0x19
      - series: oncegate_verdict{namespace="pay", pod="new-3", level="writes_fail"}
        values: _x6 1 1 0x19
      - series: oncegate_verdict{namespace="pay", pod="new-4", level="writes_fail"}
        values: _x8 1 1 0x19
    alert_rule_test:
      - alertname: OncegateWritesFail
        eval_time: 2m30s
      - alertname: OncegateWritesFail
        eval_time: 4m

  - name: a pod that is not protected is replaced by another
    interval: 30s
    input_series:
      - series: oncegate_needs_attention{namespace="pay", pod="old", level="not_protected"}
        values: 1x9 stale
      - series: oncegate_needs_attention{namespace="pay", pod="new", level="not_protected"}
        values: _x11 1x5 0x9
    alert_rule_test:
      - alertname: OncegatePodsNotProtected
        eval_time: 5m
        exp_alerts: &page5
          - exp_labels: {severity: warning, page: "true", namespace: pay}
            exp_annotations:
              summary: "Pods in pay that are not protected: 1"
              description: Writes succeed, but messages can be stored twice. The status page and the log of each pod say why, and what to do.
      - alertname: OncegatePodsNotProtected
        eval_time: 6m
        exp_alerts: *page5
      - alertname: OncegatePodsNotProtected
        eval_time: 9m

  - name: a conflict is open, and its sidecar restarts while Kafka is away
    interval: 30s
    input_series:
      - series: oncegate_needs_attention{namespace="pay", pod="a", level="may_be_lost"}
        values: 1x7 0x11 1x3 0x9
      - series: oncegate_open_conflicts{namespace="pay", pod="a", rule="payments"}
        values: 1x7 stale _x11 1x3 0x9
      - series: oncegate_verdict{namespace="pay", pod="a", level="writes_fail"}
        values: 0x3 1x14 0x14
    alert_rule_test:
      - alertname: OncegateMessagesMayBeLost
        eval_time: 4m
        exp_alerts: &page6
          - exp_labels: {severity: critical, page: "true", namespace: pay}
            exp_annotations:
              summary: "Pods in pay that say that messages may be lost: 1"
              description: Messages were acknowledged, and may be missing in their topic. Often a skipped conflict waits for a decision. Read the status page of such a pod before you replace it.
      - alertname: OncegateMessagesMayBeLost
        eval_time: 9m30s
        exp_alerts: *page6
      - alertname: OncegateMessagesMayBeLost
        eval_time: 10m
        exp_alerts: *page6
      - alertname: OncegateMessagesMayBeLost
        eval_time: 12m

  - name: only one of two pods with a full store enforces a rule
    interval: 30s
    input_series:
      - series: oncegate_keys_store_memory_ratio{namespace="pay", pod="a"}
        values: 1x9
      - series: oncegate_keys_store_memory_ratio{namespace="pay", pod="b"}
        values: 1x9
      - series: oncegate_rule_info{namespace="pay", pod="a", rule="mails", mode="observe"}
        values: 1x9
      - series: oncegate_rule_info{namespace="pay", pod="b", rule="mails", mode="observe"}
        values: 1x9
      - series: oncegate_rule_info{namespace="pay", pod="b", rule="payments", mode="enforce"}
        values: 1x9
    alert_rule_test:
      - alertname: OncegateRunningOut
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, page: "true", namespace: pay}
            exp_annotations:
              summary: "Pods in pay for which something runs out: 1"
              description: The shared store is 80% full, STATE_DIR can't be written, or the injector's certificate expires within a week.
