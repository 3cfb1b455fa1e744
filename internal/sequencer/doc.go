// Package sequencer decides which slot a batch gets under one of Oncegate's own producer ids, and
// when such an id may be used again.
//
// A broker takes a batch for a duplicate if it has one with the same producer id, epoch and
// sequences. It answers with a success, and does not compare the content. So a slot that is given
// out twice loses records in silence. Three rules prevent that:
//
//   - A producer id has one batch of each partition in flight. Its next slot is given out only
//     once it is known what the last one holds.
//   - A partition is never numbered from 0 again. So the id ends if its topic gets another handle.
//   - An id is used only in the cluster that gave it. Another cluster gives the same ids to others.
//
// The package is a pure core: no sockets, goroutines, locks or clock. The caller holds a lock for
// each Producer. The rules are the dialogues in testdata.
package sequencer
