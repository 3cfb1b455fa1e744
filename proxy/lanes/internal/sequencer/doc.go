// Package sequencer decides which slot a batch gets under one of Oncegate's own producer ids, and when such a
// producer id may be used again.
//
// A broker treats a batch as a duplicate if it has one with the same producer id, epoch and sequence numbers.
// It responds with a success, and does not compare the content. So if a slot is given out twice, records are
// lost without any error. Three rules prevent that:
//
//   - A producer id has at most one batch in flight in each partition. Its next slot is given out
//     only after the content of the previous slot is known.
//   - A partition's sequence numbers never start at 0 again. So a producer id is retired if one of
//     its topics gets another handle.
//   - A producer id is used only in the cluster that gave it out. Another cluster gives the same
//     number to another producer.
//
// The package is a pure core: no sockets, goroutines, locks or clock. The caller holds a lock for
// each Producer. The rules are the dialogues in testdata.
package sequencer
