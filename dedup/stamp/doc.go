// Package stamp decides what happens to a batch without a producer id. Such a batch looks the
// same whether it is new or a retry.
//
// Oncegate writes its own producer id, epoch and sequence number into the batch. This is the stamp. It names a
// slot that Kafka lets only one batch fill, so Oncegate can safely send the same batch again. But the client
// may send its records again, too. Nothing in them shows whether they are a retry, or a second message that is
// equal. Only a receipt does:
//
//   - A copy of a record is open while its client surely has no success for it: the
//     client got an error, or its connection ended before the success reached it.
//   - An equal record from the same client counts as the retry of an open copy. It claims
//     the copy's receipt, gets a success, and is not sent upstream. A receipt answers only
//     one retry. If the timestamps don't prove the retry, there are further conditions; see proof.go.
//   - Without an open copy, a record is new.
//
// A client that never read its success looks like another process with an equal message. Neither timestamps nor waiting
// times can tell them apart. Hence only a client without a success can have a retry.
//
// So for any content, there are never more successes than copies in the log. A receipt ends once it has
// answered a retry, or once another value of the same record key is acknowledged. If the old value comes again
// after its client has sent a new one, it must be stored after the new one. The exception is a batch that also
// has a later value of that record key. On a compacted topic, another value from any writer ends the receipt.
// Only the log shows that; see Tail. Without such an end, the values 1, 2, 1 could leave 2 as the last. But while the newer
// value is not acknowledged, its client is taken to retry both. And if the other value has a later timestamp, the
// receipt stays for a retry with the old one.
//
// If it isn't known whether a copy is stored, its retry is written into the same slot.
// Whichever arrives first is stored, and the broker drops the other. If other writers share the slot, the first attempt
// itself is sent again; see attempt.go.
//
// In this package's names, "key" means Kafka's record key, and a Claim is a record's claim to a
// receipt. Neither has anything to do with the ids and claims of dedup/ids.
//
// The package is a pure state machine: no sockets, no goroutines, no locks and no clock.
// testdata/*.txt shows each rule as a dialogue.
package stamp
