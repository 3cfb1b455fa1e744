// Package stamp decides what happens to a batch without a producer id. Such a batch looks the
// same whether it is new or a retry.
//
// Oncegate writes its own producer id, epoch and sequence into the batch. This is the stamp.
// It names a slot that Kafka lets only one batch fill, so Oncegate can safely send the same
// batch again. But the client may send its records again, too. Nothing in them tells a retry
// from a second message that is equal. Only a receipt does:
//
//   - A copy of a record is open while its client surely has no success for it: the
//     client got an error, or its connection ended before the success reached it.
//   - An equal record from the same client is taken for the retry of an open copy. It
//     is answered as stored and not sent upstream. One copy pays for one success.
//   - Without an open copy a record is new.
//
// So for any content there are never more successes than copies in the log. A copy is no
// longer open once it has paid for a success, or once another value of the same key is
// acknowledged. If the old value comes again after its client has sent a new one, it must be
// stored behind that, unless a later value comes with it.
// On a compacted topic, another value from anybody ends the receipt. The log tells (see Tail).
//
// If it isn't known whether a copy is stored, its retry is written into the same slot.
// Whichever arrives first is stored, and the broker drops the other.
//
// The package is a pure state machine: no sockets, no goroutines, no locks and no clock.
// testdata/*.txt shows each rule as a dialogue.
package stamp
