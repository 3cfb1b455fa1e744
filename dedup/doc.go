// Package dedup decides what to do with a batch of an idempotent producer: forward it to the broker,
// answer it as a duplicate, or hold it back.
//
// # API
//
// Most programs need only these names:
//
//   - [NewTable] returns a [Table], which remembers the last stored batches of each producer.
//   - [Table.Submit] takes a [Batch] and returns a [Verdict]. Its [Kind] says what to do.
//   - [Table.Stored], [Table.Failed] and [Table.Lost] report what happened to a forwarded batch.
//   - [Table.Sweep] removes idle producers. Package cold can keep their snapshots; see [Options].
//
// A Table does no I/O, and has no goroutines, locks or clock. Only one goroutine may use it at a time.
//
// # Rules
//
//   - A batch is a duplicate only if a broker has said that it is stored.
//   - Every other batch goes to the broker, which checks its sequence number.
//   - There is one exception. A broker that does not know a producer accepts any sequence number. If it
//     stored the second batch first, it would never accept the first (KAFKA-15591). So later batches
//     wait, or get a retriable error, until the broker knows the producer.
//
// The table follows Kafka's ProducerStateManager (KIP-98). testdata/*.txt shows each rule as a dialogue.
package dedup
