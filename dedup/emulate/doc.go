// Package emulate decides on batches as a Kafka broker does that checks sequences. It stands in
// front of brokers that don't.
//
// Such a broker stores whatever it gets. So Oncegate gives out the producer ids, checks the
// sequences, and refuses what a broker would refuse. It takes the producer id out of each batch,
// and leaves a mark of it. Only one batch is in flight for a partition. If its answer gets lost,
// the log shows by the mark whether the batch is stored.
//
// Three rules:
//
//   - What is answered as stored is in the log at that moment. So a log that was cut off, or a
//     topic that was created again, costs no records.
//   - A batch in doubt is looked for before its producer writes anything else.
//   - A producer that isn't known may have written through another process, which left its marks.
//     So its batches are looked for, too, until the next one in its sequence isn't there.
//
// The package is a pure state machine: no sockets, no goroutines, no locks and no clock.
// testdata/*.txt shows each rule as a dialogue.
package emulate
