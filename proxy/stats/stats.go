// Package stats holds what a proxy counts, for metrics and the status page. It does not depend on sessions.
package stats

import (
	"sync/atomic"

	"github.com/oncegate/oncegate/internal/report/counts"
)

// Counters count what a proxy does. They may be read at any time.
type Counters struct {
	// Each batch is counted in exactly one of the first six fields.
	Forwarded          atomic.Uint64 // batches sent upstream at once and unchanged; sending again is not counted
	Waited             atomic.Uint64 // batches sent upstream unchanged, after waiting for another one
	Stamped            atomic.Uint64 // batches sent upstream with a producer id of Oncegate's own
	Unprotected        atomic.Uint64 // batches without any promise: acks=0, or no producer id available
	Duplicates         atomic.Uint64 // retries that Oncegate answered with the original's result
	Refused            atomic.Uint64 // batches answered by Oncegate with an error
	RecordsProtected   atomic.Uint64 // records in the batches of Forwarded, Waited and Stamped
	Waits              atomic.Uint64 // times that a request waited for another batch
	Reused             atomic.Uint64 // batches with the sequence numbers of a stored one but another CRC; these are no conflicts
	AcksRaised         atomic.Uint64 // requests with a producer id whose acks were raised from 1 to all
	BytesSaved         atomic.Uint64 // bytes of batches that did not have to go upstream again
	Reconnects         atomic.Uint64 // upstream connections that broke with unanswered requests
	Resent             atomic.Uint64 // requests that were sent again after that
	GaveUp             atomic.Uint64 // times that Oncegate gave up sending again
	BudgetWaits        atomic.Uint64 // times that a client was not read because there was no memory
	BadFrames          atomic.Uint64 // client connections closed because of what the client sent
	PartlyLeftOut      atomic.Uint64 // batches without a producer id that were forwarded without their stored records
	Confirmed          atomic.Uint64 // known retries that were forwarded and acknowledged
	Rescued            atomic.Uint64 // batches that Oncegate sent again successfully after their response was lost
	Doubts             atomic.Uint64 // stamped batches that were sent, and whose client missed the acknowledgement
	RecordsLeftOut     atomic.Uint64 // records without a producer id that were skipped because they were stored already
	IDsLeftOut         atomic.Uint64 // records that were skipped because their ids were stored already
	IDConflicts        atomic.Uint64 // the conflicts among them; the metric is keys_reused_total
	IDsRepeated        atomic.Uint64 // the same on topics that are only observed, where they were stored again
	OtherValues        atomic.Uint64 // stored records whose record key had another value before
	WithoutID          atomic.Uint64 // records on topics with a rule that were stored without using an id
	IDsUnchecked       atomic.Uint64 // records that were stored without a check of their ids, since the shared store was down or their slot could not be read
	IDsRejected        atomic.Uint64 // records that a rule has refused
	Connections        atomic.Int64  // client connections open now
	ConnectionsRefused atomic.Uint64 // client connections refused because of a limit
	Clients            Clients       // retries and errors by client id
	Added              Latencies     // the time that Oncegate adds to Produce requests; a sample of them
	Stopped            Recent        // the last duplicates
	Rules              Rules         // records by their rule for ids
	Repeats            Repeats       // the last records whose id was known
	Counted            Counted       // lets Rules count a stored record once

	Messages counts.Messages // what the status page and the metrics say about single messages
}
