// Package simulate runs the whole proxy in a simulation: with model clients, model brokers, an
// in-memory network and the fake time of testing/synctest. A seed determines the clients, the
// network and the faults.
//
// One goroutine controls the simulation (world_test.go). It waits until all goroutines of the
// proxy are blocked, takes what the proxy has written, and then runs the next event: a frame
// arrives, a fault strikes, or a client's timeout expires. So the order of events depends only on
// the seed, and a seed that fails will fail again, except as Limits says.
//
// The workloads contain many repetitions, since these are hard to tell from retries
// (plan_test.go):
//
//   - equal records, also from several producers with the same client id
//   - keys whose value changes back and forth
//   - equal or missing timestamps
//   - producers that send one message and end, that close the connection before the answer, that
//     reset it, that give up, or that use acks=0
//
// After each run these invariants are checked (verify_test.go), the most important ones first:
//
//   - lost: each acknowledged record has its own copy in the log.
//   - dropped: a record with acks=0 is in the log, unless a fault was in the way.
//   - twice: the log has no more copies than the clients have meant to store, apart from the
//     duplicates that the promise allows (receipts_test.go).
//   - failed: if a client got an error for a batch, the proxy doesn't send it to a broker any
//     more, unless the client retries it. One that was appended may go again with its old stamp.
//   - order, old: a producer's records are stored in its order, and the last value of a key is not
//     older than the one that was acknowledged last.
//   - offset, early: when a record is acknowledged, it is in the log, at the offset that the
//     client got.
//   - answers: they come in the order of the requests, and the client can decode them.
//   - refused: clients get only errors that the model brokers can return.
//   - late: every request is answered, or its connection is closed, in limited time, and after the
//     last fault the clients can finish their work.
//
// # Ids
//
// Each seed has two more plans, in which the topic has idempotency keys (idplan_test.go). In one the
// ids are in memory, with a STATE_DIR that lasts, or that each restart loses. In the other, up to three Oncegates share a store,
// which can be slow, cut off, down or emptied (store_test.go). The applications repeat ids of other
// producers, sessions and partitions. All records with one id are one message, and the referee counts
// messages (ledger_test.go):
//
//   - lost, early: when a message is acknowledged, it is in the log. So is one with acks=0, unless a
//     fault has struck.
//   - twice: it is there once. It may be there once for each send if the ids were lost, if the store
//     was down and IDEMPOTENCY_STORE_DOWN is forward, or if it has acks=0 and a fault has struck.
//   - astray: it is in a partition to which it was sent.
//   - order: a client gets no success for a batch while an earlier one is missing, and the records
//     whose ids only it has are stored in its order.
//   - offset, answers, refused, late: as above.
//
// # Payments
//
// Both plans with ids also run under the rule for payments (payments_test.go): compare= with dead-letter=,
// conflict=reject or both. Some repeats have another amount, and the dead-letter topic may refuse its letters. The
// referee also checks:
//
//   - missing: with dead letters, each acknowledged content is in one of the two topics.
//   - conflict: with conflict=reject, the topic has each acknowledged id with its amount.
//   - refused: a batch is rejected only if one of its ids was also sent with another amount.
//
// # Filling
//
// In one more plan, the shared store is filled from the topic (filling_test.go). It goes back to any earlier command, and
// an Oncegate dies with it. That excuses only the duplicate of a message that was not in the log yet. A batch may also lie
// above the high watermark for a while, and then vanish.
//
// In a trial (trial_test.go), some sites have another compare= or window for a while. Each conflict must be refused, or get a
// marked letter, whichever rule has stored its original. The two rules must come to rest, and each id must end with the window of
// the remaining one.
//
// # Streams
//
// In further plans (streamplan_test.go), applications make messages at their own pace, and producers send
// them like librdkafka, kafkajs, sarama or Java, with up to hundreds of requests in flight
// (stream_test.go). Kafka and the store are at a distance, also for the proxy's own questions. The
// messages are values and tombstones, with and without ids, and some batches are compressed. The topic
// may be compacted, clients may log in to Kafka themselves, and Kafka may have no idempotence. Nobody
// repeats a message except in a retry. The referee (book_test.go) checks:
//
//   - lost, early, offset, astray, answers, refused: as above.
//   - order: a record key's messages are in the application's order, by their first copies and by their
//     last ones. mayOvertake has the exceptions.
//   - old: each record key ends with the application's last value, with the same exceptions.
//   - twice: a message is stored once. allowedDuplicates has the exceptions.
//   - failed: if only brokers fail (hidesFaults), the client sends nothing again, and none of these exceptions applies.
//
// In some plans the rule changes while idempotent producers write, and the old one would lose all later messages.
// In others Oncegate loses its ids, and programs send a compacted topic's messages again (rules_test.go).
//
// A twin runs the same plan with Kafka alone (direct_test.go), and the runs are compared (twin_test.go):
//
//   - slow: without faults, messages wait at most two round trips to Kafka and two to the store longer,
//     plus a fifth. Through elections and rolling restarts, the longest wait is at most doubled. The first
//     messages for many partitions wait at most twice as long as without a rule.
//   - doubled, overtaken, old: through elections, the clients' own retries cause no more duplicates
//     without a rule, and change the order and the last values no more often. For a client that logs in
//     itself, a worse order or wait counts only if it recurs with other seeds.
//   - bytes: the answers to the proxy's questions grow linearly with the number of partitions.
//
// # Limits
//
// The simulation has no transactions, and no cluster or Sentinels for the store. Its brokers
// never lose a committed record, all have the same metadata, and no id outlives its window. Sockets never fill up,
// and neither the proxy's work nor its dials take time.
//
// Timers that end at the same moment fire in a random order. With filling, that happens often: about half of those seeds
// have several traces, so a seed that has failed may need several runs to fail again.
//
// # Checks of the checks
//
// The control runs the same plans without deduplication: the producers send no producer id, stamping
// is off, and the topic has no rule. It must find duplicates, but no lost records. The checks must also
// find bugs that are planted in the proxy (planted_test.go, idbugs_test.go). The referee for streams must
// acquit Kafka alone, and find the bugs that are planted in that twin (streambugs_test.go).
//
// TestDigests shows that a change leaves the traces of all seeds as they were (determinism_test.go).
package simulate
