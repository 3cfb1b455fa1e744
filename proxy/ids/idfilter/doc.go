// Package idfilter is the filter for topics that have a rule. It says which records are written, and into which slot. It sends
// nothing itself: that is the writer's work.
//
// # The way of a payment
//
// A client sends the payment 7. The goroutine that reads its requests chooses the topic's rule (Step.ChooseRules), and reads the
// id (Step.ReadIDs). The batch then waits in its partition's writer. When it leaves that queue, Step.Filter makes it a job,
// together with the batches that have waited behind it. These are the job's parts.
//
// The job takes a turn. In the first half (Step.openTurns), it reserves a slot: a producer id of Oncegate's and a sequence number,
// which Kafka lets only one batch fill. It looks the id up in the store, and gets a verdict from dedup/ids. In the second half
// (jobTurn.run), the core dedup/turn says step by step what must follow, and this package asks, waits and writes.
//
// The payment is new. Its id is claimed for the slot, in the journal or in the shared store, and is now pending. The writer
// fills the slot. With the broker's success the id is stored, and the client gets its acknowledgement (jobTurn.acknowledge).
//
// The payment comes again, from whichever client. Its id is stored, so the verdict skips it. No write would show that the topic
// is still the same, so the broker is asked first. The digests are equal: it is a repeat, and its client gets the original's offset.
//
// A payment 7 comes with another amount. The verdict skips it, too. Its digest differs, so its original is read, and the two are
// compared by their meaning. It is a conflict. A dead letter keeps it, and only then is it acknowledged.
//
// Oncegate is killed while it writes the payment 8, and nobody knows whether Kafka has it. But the claim has outlived the process.
// So the verdict on the retry names the old slot, and the payment is written there again. If the first copy has filled the slot,
// Kafka drops the second. Otherwise the second fills it, and the first can never land. If the retry is not the same batch, a
// success does not show what the slot holds. The job then reads it, and takes a further turn for the records that are left.
//
// dedup/turn/testdata/payment.txt tells the same story as a dialogue.
//
// # The way of a tombstone
//
// On a compacted topic, a record key must end with the value that was sent last. A program sends "delete k", and then "set k"
// with the id 9. They are stored at the offsets 10 and 11. Then the program runs again, and sends both once more.
//
// The tombstone has no id, so it can't be recognised, and is stored again, at 12. It is an old record: one that may have been
// sent before, and still replaces the value of its key. Before it is written, it opens the barrier of k, which says that an old
// record is on its way. With the broker's success, the barrier is closed, and says where that record lies.
//
// "set k" is a repeat. If it were skipped, k would stay deleted. But its original, at 11, lies before the barrier. So it is
// stored again, at 13. This is a replay (Step.chooseReplays). A later value of k with a new id ends the barrier, and repeats are
// skipped as before. The core dedup/replay decides all this.
package idfilter
