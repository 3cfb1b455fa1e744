// Package emulate checks the sequence numbers of idempotent producers, as a Kafka broker does. It is used
// in front of brokers that don't support idempotence.
//
// Such a broker stores whatever it gets. So Oncegate gives out the producer ids, checks the sequence
// numbers, and refuses what Kafka would refuse. It removes the producer id from each batch, and puts a
// hash of it into the header: the batch's mark. Only one batch is in flight for a partition. If its
// response gets lost, Oncegate searches the log for the mark.
//
// Three rules:
//
//   - A batch is acknowledged only if it is in the log at that moment. So no records are lost
//     if the log was truncated, or the topic was created again.
//   - If a batch may be stored, the log is searched before its producer writes anything else.
//   - An unknown producer may have written through another process. So the log is searched for
//     its batches, too, until the next one in its sequence isn't there.
//
// After a restart, that search begins at the batch's timestamps, since no offset is known. It misses a first attempt whose
// timestamps are much earlier than the retry's.
//
// The package is a pure state machine: no sockets, no goroutines, no locks and no clock.
// testdata/*.txt shows each rule as a dialogue.
package emulate
