package step

import (
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
	"github.com/oncegate/oncegate/proxy/track/windows"
)

// Batch is one partition of a Produce request.
type Batch struct {
	Disposition      Disposition
	Partition        int32 // the partition's index
	HasLocalResponse bool  // the client gets Response instead of the broker's
	Retry            bool  // the batch is a known retry, but still goes upstream
	IsExcepted       bool  // it would get a producer id, but its topic is excepted; only an enforced rule still adds one
	NeedsMark        bool  // unless it has a Rule, its stamp must have no producer id
	Shortened        bool  // some of its records were skipped as retries; the next steps see only the others
	NotLeader        bool  // DescribeProducers has shown that the broker does not lead the partition
	IsDone           bool  // for Stamped: the writer has answered; guarded by the connection's lock
	HasFailed        bool  // the client gets an error
	Messages         int32 // the number of records in the client's batch
	LeftOut          int32 // how many of them are retries that are answered from receipts
	Unsure           int32 // how many of those went into an old slot that may have been empty; they may be no duplicates
	WrittenAt        int64 // for Stamped: the offset of the first record that the writer has stored, or −1
	Response         wire.PartitionResponse
	Tracked          windows.Batch // set if the client has sent it with a sequence number
	HasRule          bool          // it goes to the writer's filter, since its topic has an enforced rule
	LacksIDs         bool          // such a rule has found no id in it
}

// ReplaceResponse replaces the broker's response for b with one that has this code.
func (b *Batch) ReplaceResponse(code int16) { b.HasLocalResponse, b.Response = true, Failure(code) }

// RespondLocally gives b a response that Oncegate has made. b does not go upstream.
func (b *Batch) RespondLocally(a wire.PartitionResponse) {
	b.Disposition, b.HasLocalResponse, b.Response = Local, true, a
}

// Disposition says who responds to a batch, and what is known of it. The comment of each value begins with who
// responds.
type Disposition uint8

const (
	Untracked     Disposition = iota // the broker; Oncegate does not track the batch
	Transactional                    // the broker; only it checks the sequence numbers, since the batch is in a transaction
	Tracked                          // the broker; a window of dedup waits for the response
	Stamped                          // the writer, which stamps the batch
	Settled                          // the broker has answered
	Local                            // Oncegate itself
)

// These values in a response mean that a field is unknown.
const (
	UnknownOffset    = -1
	UnknownTimestamp = -1
)

// BareSuccess returns a response without an error, in which all offsets and times are unknown.
func BareSuccess() wire.PartitionResponse { return Failure(wire.None) }

// Failure returns a response with a code, and nothing else. So Oncegate's own retriable errors have no message and no leader
// hint.
func Failure(code int16) wire.PartitionResponse {
	return wire.PartitionResponse{ErrorCode: code, BaseOffset: UnknownOffset, LogAppendTime: UnknownTimestamp, LogStartOffset: UnknownOffset}
}

// RaisedTimeout is the time that the followers get to acknowledge a batch if its client asked
// only for the leader's acknowledgement, in milliseconds. The client's own timeout was not
// meant for the followers.
const RaisedTimeout = 30_000

// Stamp is what is known of a batch that goes to the writer.
type Stamp struct {
	receipts.Batch
	IDs      any               // what the filter has read of it, if it has a rule. Only the filter knows the type, and so no other step depends on it
	Location receipts.Location // set once the writer has stamped the batch
	InSlot   bool              // it has gone into a slot in which ids are pending

	WaitedForKafka bool // before its write: to store dead letters, or to read the log
}

// IsForWriter reports whether the stamping step has found that the batch can go to the writer, and has set its Place.
func (st *Stamp) IsForWriter() bool { return st.Place.Client != "" }

// ReportsSuccess reports whether the batch's response tells the client that records are stored.
func (st *Stamp) ReportsSuccess() bool {
	return st.Claims != nil || st.Sent && (st.State == stamp.Stored || st.AtLeader) && st.Copy == nil
}

// IndexesOf returns the indexes of the claimed records, or of the others if claimed is false.
func IndexesOf(claims []stamp.Claim, claimed bool) (all []int) {
	for at, c := range claims {
		if (c.Copy != nil) == claimed {
			all = append(all, at)
		}
	}
	return all
}
