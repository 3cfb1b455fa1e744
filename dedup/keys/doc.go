// Package keys stores each record once by its key: something that the user has declared to be
// unique, such as a header with the id of a payment. It does not matter who sends the record
// again, when, or to which partition.
//
// A key is free at first. Before a record is sent to a broker, its key is claimed: it is now
// pending in a slot, which is a place in the sequence of one of Oncegate's producer ids. Kafka
// lets only one batch fill a slot. Once a broker has said that the record is stored, its key is
// stored, too, and records with this key are left out.
//
// Often nobody knows what became of a batch: its connection broke, the broker answered with an
// error, or the process ended. Its keys then stay pending. Whoever sends one of these records
// again writes it into the same slot. If the old batch has filled the slot, the broker drops
// the new one. If not, the old batch can't be stored any more. Then the log shows which records
// the slot holds. Those are stored. The keys of the others are free again.
//
// So nobody waits for anybody, and no decision depends on time.
//
// A rule may ask to refuse a record whose key is known with other content (conflicts.go). Stored keys
// are kept in a Memory, in which each rule has a window of its own.
//
// The package is a pure state machine: no sockets, no goroutines, no locks and no clock.
// testdata/*.txt shows each rule as a dialogue.
package keys
