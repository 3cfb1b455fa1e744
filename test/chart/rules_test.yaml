# Each alert fires when it should, and only then.
rule_files: [../../charts/oncegate/files/rules.yaml]
evaluation_interval: 1m

tests:
  - name: Kafka does not answer one pod
    interval: 1m
    input_series:
      - series: oncegate_upstream_up{namespace="pay", pod="a"}
        values: 1 0x10
      - series: oncegate_upstream_up{namespace="pay", pod="b"}
        values: 1x11
    alert_rule_test:
      - alertname: OncegateUpstreamDown
        eval_time: 2m
        exp_alerts: []
      - alertname: OncegateUpstreamDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: pay, pod: a}
            exp_annotations:
              summary: pay/a gets no answer from Kafka
              description: Producers wait, and have to send again after their timeout. /readyz of the pod shows the reason.

  - name: a client gets errors
    interval: 1m
    input_series:
      - series: oncegate_errors_total{namespace="pay", pod="a", client_id="ledger", code="NOT_ENOUGH_REPLICAS"}
        values: 0+30x30
      - series: oncegate_errors_total{namespace="pay", pod="a", client_id="mail", code="NOT_LEADER_OR_FOLLOWER"}
        values: 0+1x30
    alert_rule_test:
      - alertname: OncegateProducerErrors
        eval_time: 8m
        exp_alerts: []
      - alertname: OncegateProducerErrors
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, client_id: ledger, code: NOT_ENOUGH_REPLICAS}
            exp_annotations:
              summary: Client ledger in pay gets NOT_ENOUGH_REPLICAS 0.5 times a second
              description: Kafka or Oncegate refuses this client's batches. The error code says why.

  - name: many retries in one namespace, few in another
    interval: 1m
    input_series:
      - series: oncegate_retries_total{namespace="pay", pod="a", client_id="ledger"}
        values: 0+50x40
      - series: oncegate_batches_total{namespace="pay", pod="a", result="forwarded"}
        values: 0+50x40
      - series: oncegate_batches_total{namespace="pay", pod="a", result="duplicate"}
        values: 0+50x40
      - series: oncegate_retries_total{namespace="mail", pod="b", client_id="mail"}
        values: 0+1x40
      - series: oncegate_batches_total{namespace="mail", pod="b", result="forwarded"}
        values: 0+100x40
    alert_rule_test:
      - alertname: OncegateManyRetries
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay}
            exp_annotations:
              summary: 50% of the batches in pay are retries
              description: Nothing is stored twice, but acknowledgements get lost or come late. Compare oncegate_added_latency_seconds with the brokers' latency, and the clients' request timeout.

  - name: connections keep breaking
    interval: 1m
    input_series:
      - series: oncegate_upstream_reconnects_total{namespace="pay", pod="a"}
        values: 0+30x40
      - series: oncegate_upstream_reconnects_total{namespace="pay", pod="b"}
        values: 0+1x40
    alert_rule_test:
      - alertname: OncegateReconnects
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, pod: a}
            exp_annotations:
              summary: Connections from pay/a to Kafka keep breaking
              description: Oncegate sends unanswered requests again. Check the network, the brokers, and proxies or load balancers in between.

  - name: a reused sequence is reported at once, and not for ever
    interval: 1m
    input_series:
      - series: oncegate_sequence_reused_total{namespace="pay", pod="a"}
        values: 0x9 1x60
    alert_rule_test:
      - alertname: OncegateSequenceReused
        eval_time: 9m
        exp_alerts: []
      - alertname: OncegateSequenceReused
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, pod: a}
            exp_annotations:
              summary: A producer behind pay/a has reused a sequence for other records
              description: Brokers take such a batch for a duplicate and do not store its new records. This is a bug in the producer, and the log names it.
      - alertname: OncegateSequenceReused
        eval_time: 40m
        exp_alerts: []

  - name: the memory budget is used up
    interval: 1m
    input_series:
      - series: oncegate_budget_bytes{namespace="pay", pod="a"}
        values: 100x20
      - series: oncegate_budget_used_bytes{namespace="pay", pod="a"}
        values: 95x20
      - series: oncegate_budget_bytes{namespace="pay", pod="b"}
        values: 100x20
      - series: oncegate_budget_used_bytes{namespace="pay", pod="b"}
        values: 80x20
    alert_rule_test:
      - alertname: OncegateMemoryBudgetUsedUp
        eval_time: 4m
        exp_alerts: []
      - alertname: OncegateMemoryBudgetUsedUp
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, pod: a}
            exp_annotations:
              summary: pay/a has used up its memory for requests in flight
              description: Clients are slowed down, but no request is refused. Raise MEMORY_BUDGET_BYTES and the container's memory limit, or find out why Kafka is slow.

  - name: idle producers are forgotten
    interval: 1m
    input_series:
      - series: oncegate_cache_evictions_total{namespace="pay", pod="a"}
        values: 0+600x60
      - series: oncegate_cache_evictions_total{namespace="pay", pod="b"}
        values: 0+6x60
    alert_rule_test:
      - alertname: OncegateProducersForgotten
        eval_time: 50m
        exp_alerts:
          - exp_labels: {severity: info, namespace: pay, pod: a}
            exp_annotations:
              summary: pay/a forgets idle producers
              description: When such a producer sends again, its second batch waits for Kafka's answer to the first. Raise DEDUP_CACHE_BYTES.

  - name: keys are forgotten early
    interval: 1m
    input_series:
      - series: oncegate_keys_dropped_total{namespace="pay", pod="a"}
        values: 0+600x60
      - series: oncegate_keys_dropped_total{namespace="pay", pod="b"}
        values: 7x60
    alert_rule_test:
      - alertname: OncegateKeysForgotten
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, pod: a}
            exp_annotations:
              summary: pay/a forgets keys before IDEMPOTENCY_WINDOW has passed
              description: A message that comes again later than oncegate_keys_window_seconds is stored twice. Raise IDEMPOTENCY_BYTES.

  - name: keys are lost
    interval: 1m
    input_series:
      - series: oncegate_keys_window_seconds{namespace="pay", pod="a"}
        values: 3600+60x10 0+60x30
      - series: oncegate_keys_window_seconds{namespace="pay", pod="b"}
        values: 0+60x40
      # The shared store is down, which has an alert of its own.
      - series: oncegate_keys_window_seconds{namespace="pay", pod="c"}
        values: 3600+60x10 0+60x30
      - series: oncegate_keys_dropped_total{namespace="pay", pod="c"}
        values: 0x40
      - series: oncegate_keys_store_errors_total{namespace="pay", pod="c"}
        values: 0x10 3x30
    alert_rule_test:
      - alertname: OncegateKeysLost
        eval_time: 9m
        exp_alerts: []
      - alertname: OncegateKeysLost
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, pod: a}
            exp_annotations:
              summary: pay/a has lost its idempotency keys
              description: Messages that were stored before and come again now are stored twice. Keep STATE_DIR on a volume that outlives restarts, and let Oncegate read the topics.

  - name: keys are read for long, or not checked
    interval: 1m
    input_series:
      - series: oncegate_keys_rebuilding{namespace="pay", pod="a"}
        values: 1x20
      - series: oncegate_keys_rebuilding{namespace="pay", pod="b"}
        values: 1x5 0x15
      - series: oncegate_keyed_records_total{namespace="pay", pod="a", result="left_out"}
        values: 0+5x20
      - series: oncegate_keyed_records_total{namespace="pay", pod="b", result="unchecked"}
        values: 0x10 4x10
    alert_rule_test:
      - alertname: OncegateKeysNotRead
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: pay, pod: a}
            exp_annotations:
              summary: pay/a still reads its keys from the topics
              description: Until it has finished, clients get retriable errors for these topics. The log says how far it is, and which topics it can't read.
      - alertname: OncegateKeysUnchecked
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, pod: b}
            exp_annotations:
              summary: pay/b has stored messages without checking their keys
              description: They may be stored twice. The shared store was down, or Oncegate could not find their first attempt in the topic. The log says why.

  - name: the shared store of keys fails, and loses keys
    interval: 1m
    input_series:
      - series: oncegate_keys_store_errors_total{namespace="pay", pod="a"}
        values: 0x10 1+60x30
      - series: oncegate_keys_store_errors_total{namespace="pay", pod="b"}
        values: 2x40
      - series: oncegate_keys_store_lost_total{namespace="pay", pod="a"}
        values: 0x10 7x30
      - series: oncegate_keys_store_lost_total{namespace="pay", pod="b"}
        values: 7x40
    alert_rule_test:
      - alertname: OncegateKeyStoreFails
        eval_time: 9m
        exp_alerts: []
      - alertname: OncegateKeyStoreFails
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: pay, pod: a}
            exp_annotations:
              summary: pay/a can't use IDEMPOTENCY_STORE
              description: Clients get retriable errors for topics with keys. With IDEMPOTENCY_STORE_DOWN=forward, their messages are stored without looking for duplicates. The log says why.
      - alertname: OncegateKeyStoreLostKeys
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, pod: a}
            exp_annotations:
              summary: IDEMPOTENCY_STORE of pay/a has lost keys
              description: Some messages that come again may be stored twice. Let the store write its data to disk, and find out why it was restarted or replaced.

  - name: the verdict changes, for a moment and then for long
    interval: 1m
    input_series:
      - series: oncegate_verdict{namespace="pay", pod="a", level="protected"}
        values: 1x4 0 1x4 0x10
      - series: oncegate_verdict{namespace="pay", pod="b", level="protected"}
        values: 1x30
      - series: oncegate_verdict{namespace="pay", pod="b", level="may_be_lost"}
        values: 0x30
    alert_rule_test:
      - alertname: OncegateNotProtected
        eval_time: 5m
      - alertname: OncegateNotProtected
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, pod: a}
            exp_annotations:
              summary: The verdict of pay/a is no longer Protected
              description: Writes fail, or messages may be lost or stored twice. The pod's status page and its log say why, and what to do.

  - name: the shared store of keys fills up
    interval: 1m
    input_series:
      - series: oncegate_keys_store_memory_ratio{namespace="pay", pod="a"}
        values: 0.7x10 0.85x30
      - series: oncegate_keys_store_memory_ratio{namespace="pay", pod="b"}
        values: 0.7x10 0.85x30
      - series: oncegate_keys_store_memory_ratio{namespace="shop", pod="c"}
        values: 0.79x40
    alert_rule_test:
      - alertname: OncegateKeyStoreNearlyFull
        eval_time: 10m
      - alertname: OncegateKeyStoreNearlyFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay}
            exp_annotations:
              summary: IDEMPOTENCY_STORE in pay uses 85% of its maxmemory
              description: When it is full, clients get retriable errors for topics with keys. Raise its maxmemory. 'oncegate check kafka' estimates what the keys need.

  - name: a client uses keys again
    interval: 1m
    input_series:
      - series: oncegate_keys_reused_total{namespace="pay", pod="a"}
        values: 0x10 1x30
      - series: oncegate_keys_reused_total{namespace="pay", pod="b"}
        values: 2x40
    alert_rule_test:
      - alertname: OncegateKeysReused
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, pod: a}
            exp_annotations:
              summary: A client of pay/a sends new content under old keys
              description: These messages were acknowledged and not stored. The pod's status page and its log name the client, and say what to do.

  - name: an open conflict gives a fleet one alert, and hides no other cause
    interval: 1m
    input_series:
      - series: oncegate_open_conflicts{namespace="pay", pod="a", rule="payments json:id"}
        values: 0x4 2x9 0x20
      - series: oncegate_verdict{namespace="pay", pod="a", level="protected"}
        values: 1x4 0x9 1x20
      - series: oncegate_only_open_conflicts{namespace="pay", pod="a"}
        values: 0x4 1x9 0x20
      - series: oncegate_keys_reused_total{namespace="pay", pod="a"}
        values: 0x4 2x30
      - series: oncegate_rule_conflicts_total{namespace="pay", pod="a", rule="payments json:id"}
        values: 0x4 2x30
      - series: oncegate_open_conflicts{namespace="pay", pod="b", rule="payments json:id"}
        values: 0x4 2x9 0x20
      - series: oncegate_verdict{namespace="pay", pod="b", level="protected"}
        values: 1x4 0x9 1x20
      - series: oncegate_only_open_conflicts{namespace="pay", pod="b"}
        values: 0x35
      - series: oncegate_keys_reused_total{namespace="pay", pod="b"}
        values: 0x4 2x30
      - series: oncegate_rule_conflicts_total{namespace="pay", pod="b", rule="mails json:id"}
        values: 0x4 2x30
    alert_rule_test:
      - alertname: OncegateOpenConflicts
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: pay, rule: "payments json:id"}
            exp_annotations:
              summary: "Conflicts of the rule payments json:id in pay wait for a decision: 2"
              description: These messages were acknowledged and not stored, since their id was known. Run 'oncegate conflicts' in the Oncegate container of any pod with this rule. It lists them, and only reads. The alert ends with the last decision.
      - alertname: OncegateOpenConflicts
        eval_time: 15m
      - alertname: OncegateNotProtected
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, pod: b}
            exp_annotations:
              summary: The verdict of pay/b is no longer Protected
              description: Writes fail, or messages may be lost or stored twice. The pod's status page and its log say why, and what to do.
      - alertname: OncegateKeysReused
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, pod: b}
            exp_annotations:
              summary: A client of pay/b sends new content under old keys
              description: These messages were acknowledged and not stored. The pod's status page and its log name the client, and say what to do.

  - name: a rule finds no ids
    interval: 1m
    input_series:
      - series: oncegate_rule_suspect{namespace="pay", pod="a", rule="orders json:id", why="no_ids"}
        values: 0x9 1x20
      - series: oncegate_rule_suspect{namespace="pay", pod="a", rule="orders json:id", why="conflicts"}
        values: 0x30
      - series: oncegate_rule_suspect{namespace="pay", pod="a", rule="clicks header:id", why="no_ids"}
        values: 0x17 1 1 1 0x10
    alert_rule_test:
      - alertname: OncegateRuleSuspect
        eval_time: 14m
        exp_alerts: []
      - alertname: OncegateRuleSuspect
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, pod: a, rule: "orders json:id", why: no_ids}
            exp_annotations:
              summary: The rule orders json:id of pay/a is probably wrong (no_ids)
              description: With no_ids, most of its records have no id, so it does not protect them. With conflicts, many have a known id but other content, so enforce does not store them. The log and the status page say what to do.

  - name: an outcome stays unknown
    interval: 1m
    input_series:
      - series: oncegate_doubts_unresolved{namespace="pay", pod="a"}
        values: 3x30
      - series: oncegate_doubts_unresolved{namespace="pay", pod="b"}
        values: 0x17 2 2 2 0x10
    alert_rule_test:
      - alertname: OncegateOutcomeUnknown
        eval_time: 4m
        exp_alerts: []
      - alertname: OncegateOutcomeUnknown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, pod: a}
            exp_annotations:
              summary: pay/a does not know whether 3 batches are stored
              description: Kafka has not confirmed them, and their clients got no success. A retry within IN_DOUBT_TTL is stored once. Without a retry, these messages may be missing. Check Kafka, and the clients' logs.

  - name: a journal can't be written
    interval: 1m
    input_series:
      - series: oncegate_journal_errors_total{namespace="pay", pod="a"}
        values: 0x10 1x30
      - series: oncegate_journal_errors_total{namespace="pay", pod="b"}
        values: 2x40
    alert_rule_test:
      - alertname: OncegateJournalFails
        eval_time: 9m
        exp_alerts: []
      - alertname: OncegateJournalFails
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay, pod: a}
            exp_annotations:
              summary: pay/a can't write its journal
              description: Batches are still stored. But if Oncegate is killed now, it may store retries again. The log says why. Often the volume of STATE_DIR is full (container.state.sizeLimit).
      - alertname: OncegateJournalFails
        eval_time: 30m
        exp_alerts: []

  - name: one namespace is slow
    interval: 1m
    input_series:
      - series: oncegate_added_latency_seconds_bucket{namespace="pay", pod="a", le="0.05"}
        values: 0+90x30
      - series: oncegate_added_latency_seconds_bucket{namespace="pay", pod="a", le="0.1"}
        values: 0+100x30
      - series: oncegate_added_latency_seconds_bucket{namespace="pay", pod="a", le="+Inf"}
        values: 0+100x30
      - series: oncegate_added_latency_seconds_bucket{namespace="mail", pod="b", le="0.05"}
        values: 0+100x30
      - series: oncegate_added_latency_seconds_bucket{namespace="mail", pod="b", le="0.1"}
        values: 0+100x30
      - series: oncegate_added_latency_seconds_bucket{namespace="mail", pod="b", le="+Inf"}
        values: 0+100x30
    alert_rule_test:
      - alertname: OncegateSlow
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: pay}
            exp_annotations:
              summary: Oncegate adds 95ms or more to 1% of the batches in pay
              description: Oncegate has too little CPU, its memory budget is used up, or the shared store is slow. Under a rule, batches also wait for each other while Kafka is slow.

  - name: a certificate is not replaced
    interval: 1m
    input_series:
      - series: oncegate_injector_certificate_expiry_timestamp_seconds{namespace="oncegate", pod="a"}
        values: 86400x130
      - series: oncegate_injector_certificate_expiry_timestamp_seconds{namespace="oncegate", pod="b"}
        values: 7776000x130
    alert_rule_test:
      - alertname: OncegateInjectorCertificateExpires
        eval_time: 50m
        exp_alerts: []
      - alertname: OncegateInjectorCertificateExpires
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: critical, namespace: oncegate, pod: a}
            exp_annotations:
              summary: The certificate of oncegate/a expires in 22h 0m 0s
              description: It should have been replaced long ago. Once it has expired, pods that ask for a sidecar are refused. The injector's log says why.

  - name: the store fails for a moment; the last pod is replaced right then
    interval: 1m
    input_series:
      - series: oncegate_keys_store_errors_total{namespace="pay", pod="a"}
        values: 0x4 2x9
      - series: oncegate_keys_store_errors_total{namespace="pay", pod="b"}
        values: 0x4 2 stale
    alert_rule_test:
      - alertname: OncegateKeyStoreFails
        eval_time: 7m
      - alertname: OncegateKeyStoreFails
        eval_time: 8m

  - name: a restarted sidecar gets its ids back
    interval: 1m
    input_series:
      - series: oncegate_keys_window_seconds{namespace="pay", pod="a"}
        values: 86400x4 60 86400x9
    alert_rule_test:
      - alertname: OncegateKeysLost
        eval_time: 6m

  - name: a conflict is decided, and its pod replaced
    interval: 1m
    input_series:
      - series: oncegate_open_conflicts{namespace="pay", pod="a", rule="payments json:id"}
        values: 0 0 1 0 stale
      - series: oncegate_rule_conflicts_total{namespace="pay", pod="a", rule="payments json:id"}
        values: 0 0 1 1 stale
      - series: oncegate_keys_reused_total{namespace="pay", pod="a"}
        values: 0 0 1 1 stale
    alert_rule_test:
      - alertname: OncegateKeysReused
        eval_time: 6m
