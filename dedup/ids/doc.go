// Package ids makes sure that only one record with each id is stored. An id is something that the user
// has declared to be unique, such as a header with the number of a payment. It does not matter who sends
// the record again, when, or to which partition. The package sees only a digest of each id.
//
// An id is free at first. Before a record is sent to a broker, its id is claimed for a slot. A slot is a
// producer id, an epoch and a sequence number in one partition; Kafka lets only one batch fill it. The id
// is now pending. Once a broker has acknowledged the record, the id is stored, and later records with this
// id are skipped.
//
// Often the outcome of a batch is unknown: its connection broke, the broker returned an error, or the
// process ended. Its ids then stay pending. If one of these records comes again, it is written into the
// same slot. If the old batch has filled the slot, the broker drops the new one. Otherwise the new one
// fills it, and the old batch can't be stored any more. Then the log shows which records the slot holds.
// Their ids are stored, and the other ids are free again.
//
// A lock or a time limit would not do, since a dead process's batch can still arrive. For the same reason, an error frees no
// id unless every copy was refused. With slots, no batch waits for another one, and no decision depends on time. So nobody
// waits for an Oncegate that hangs.
//
// A rule may ask to refuse a record whose id is known with other content (conflicts.go). Stored ids
// are kept in a Memory, in which each rule has a separate window.
//
// The package is a pure state machine: no sockets, no goroutines, no locks and no clock.
// testdata/*.txt shows each rule as a dialogue.
package ids
