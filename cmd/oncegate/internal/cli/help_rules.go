package cli

// rulesHelp is what 'oncegate help rules' prints. The man page and docs/reference/rules.md have it, too.
const rulesHelp = `A rule says where the messages of some topics have their id. Oncegate then stores
each id once within a window, whoever sends it.

    TOPICS IDENTITY observe|enforce [OPTION=VALUE ...]

Set IDEMPOTENCY_KEYS, with a semicolon between two rules. Or set IDEMPOTENCY_KEYS_FILE
to a file with a rule on each line, which you can change without a restart. The first
rule that names a topic applies.

TOPICS are names with commas between them. * is any text, and ! excludes topics, as in
payments-*,!*-retry.

IDENTITY is one of these parts, or several joined by +:

  header:NAME        the header with this name
  json:PATH          a field of the value, such as json:order.id
  avro:PATH          the same for Avro; it needs SCHEMA_REGISTRY_URL
  protobuf:2.1       the same for Protobuf, by the numbers of the fields
  cloudevents        the event's source and id
  record-key         the record key alone
  content            the record key and the value together; it needs window=
  key                like content, but a message without a record key has no id
  timestamp          the producer's time, only together with another part

observe stores every message, and counts the repeats. enforce skips them, and tells
the producer that they are stored. A message with a known id, but another record key,
value or kind, is a conflict. It is kept in the topic oncegate-conflicts.TOPIC until you
decide. JSON counts by its parsed value. The kind is in a header such as eventType.

  window=7d          how long an id is known (default: IDEMPOTENCY_WINDOW, 24h)
  ignore=PARTS       what may differ in a repeat, such as json:sent_at
  compare=PARTS      or: all that must be equal in a repeat
  dead-letter=TOPIC  keep conflicts in that topic instead, and all repeats, too
  conflict=reject    refuse a conflict, instead of keeping it
  conflict=drop      skip conflicts like repeats; none waits for a decision
  missing=reject     refuse a message that has no id
  precaution=on      store a repeat again if its record key's last value may need it
  precaution=off     never do that, not even on a compacted topic
  compacted=enforce  apply record-key or content on a compacted topic, too

Find an id, try the rule, and start Oncegate with it:

    oncegate audit --topic payments --suggest
    export IDEMPOTENCY_KEYS='payments json:id enforce'
    oncegate check kafka
    oncegate

The ids outlive a restart in STATE_DIR, by default under ~/.local/state/oncegate.
Several Oncegates need IDEMPOTENCY_STORE instead.
On Kubernetes, an enforced rule always needs that setting: a URL, or memory for a single pod.
`
