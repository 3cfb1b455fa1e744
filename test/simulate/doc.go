// Package simulate runs the whole proxy in a simulation: with model clients, model brokers, an
// in-memory network and the fake time of testing/synctest. A seed determines the clients, the
// network and the faults.
//
// One goroutine controls the simulation (world_test.go). It waits until all goroutines of the
// proxy are blocked, takes what the proxy has written, and then runs the next event: a frame
// arrives, a fault strikes, or a client's timeout expires. So the order of events depends only on
// the seed, and a seed that fails will fail again.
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
//     more, unless the client retries it.
//   - order, old: a producer's records are stored in its order, and the last value of a key is not
//     older than the one that was acknowledged last.
//   - offset, early: when a record is acknowledged, it is in the log, at the offset that the
//     client got.
//   - answers: they come in the order of the requests, and the client can decode them.
//   - refused: clients get only errors that the model brokers can return.
//   - late: every request is answered, or its connection is closed, in limited time, and after the
//     last fault the clients can finish their work.
//
// # Keys
//
// Each seed has two more plans, in which the topic has idempotency keys (keyplan_test.go). In one the
// keys are in memory, with or without STATE_DIR. In the other, up to three Oncegates share a store,
// which can be slow, cut off, down or emptied (store_test.go). The applications repeat keys of other
// producers, sessions and partitions. All records with one key are one message, and the referee counts
// messages (ledger_test.go):
//
//   - lost, early: when a message is acknowledged, it is in the log. So is one with acks=0, unless a
//     fault has struck.
//   - twice: it is there once. It may be there once for each send if the keys were lost, if the store
//     was down and IDEMPOTENCY_STORE_DOWN is forward, or if it has acks=0 and a fault has struck. A
//     restart without STATE_DIR is no excuse for a retry that Kafka alone would have recognised, unless
//     it looks like a new message behind the window (looksNewAgain).
//   - astray: it is in a partition to which it was sent.
//   - order: a client gets no success for a batch while an earlier one is missing, and the records
//     whose keys only it has are stored in its order.
//   - offset, answers, refused, late: as above.
//
// The simulation has no logins, transactions or emulation, and no cluster or Sentinels for the store.
// Its brokers never delete or lose a record, and no key outlives its window.
//
// # Checks of the checks
//
// The control runs the same plans without deduplication: the producers send no producer id, stamping
// is off, and the topic has no rule. It must find duplicates, but no lost records. The checks must also
// find bugs that are planted in the proxy (planted_test.go, keybugs_test.go).
//
// TestDigests shows that a change leaves the traces of all seeds as they were (determinism_test.go).
package simulate
