package turn

import (
	"slices"

	"github.com/oncegate/oncegate/dedup/ids"
)

// Rule says what a rule does with the records that it skips. With the zero value, they are dropped.
type Rule struct {
	KeepsConflicts bool // a conflict gets a dead letter, and so does a repeat that can't be compared
	KeepsRepeats   bool // every skipped record gets one (dead-letter=)
	Rejects        bool // a conflict fails its batch
	Compares       bool // the records have digests of what the rule compares
}

func (r *Rule) hasLetters() bool { return r.KeepsConflicts || r.KeepsRepeats }

func (r *Rule) keepsOnlyConflicts() bool { return r.KeepsConflicts && !r.KeepsRepeats }

// Lacking is a record without an id.
type Lacking struct {
	Index       int
	IsTombstone bool
}

// Job is a batch, and what its turns have found out so far.
type Job struct {
	Rule
	// Records are shared with dedup/ids, which may change their ids from turn to turn.
	Records     []ids.Record
	WithoutID   []Lacking // in their order
	Parts       []int32   // how many records each of the client's batches has
	Partition   int32
	Acks0       bool // the client gets no answer, so it never retries
	HasOwnLogin bool // the client logs in to the broker itself

	isVerified bool
	finished   []bool       // see SetFinished; nil for none
	safe       []bool       // for each record: it is surely stored, or has its letter; nil for none
	flagged    map[int]bool // the records whose letters say that they are conflicts
}

// SetVerified records that the broker has confirmed the topic, and the right to write. That holds for all turns.
func (j *Job) SetVerified() { j.isVerified = true }

// IsVerified reports whether SetVerified was called.
func (j *Job) IsVerified() bool { return j.isVerified }

// IsFlagged reports whether record i has got a letter as a conflict.
func (j *Job) IsFlagged(i int) bool { return j.flagged[i] }

func (j *Job) lacksID(i int) bool {
	_, lacks := slices.BinarySearchFunc(j.WithoutID, i, func(l Lacking, i int) int { return l.Index - i })
	return lacks
}

// After a long outage, a client may give each connection only a second. Its retry then has records that an earlier attempt has
// finished after the client had left: they are stored, or have their letters. Their success is that attempt's, only late. So they
// need no round trip, or the retry would be too slow again.

// SetFinished records that an earlier attempt has finished record i. It must be called before the first turn.
func (j *Job) SetFinished(i int) {
	if j.finished == nil {
		j.finished = make([]bool, len(j.Records))
	}
	j.finished[i] = true
	j.setSafe(i)
}

// HasFinished reports whether an earlier attempt has finished any record.
func (j *Job) HasFinished() bool { return j.finished != nil }

// IsFinished reports whether an earlier attempt has finished record i.
func (j *Job) IsFinished(i int) bool { return j.finished != nil && j.finished[i] }

// IsComeback reports whether the job has finished records, and may get its verdict before the topic is verified. A client with
// its own login may have lost the right to write, and must then get no letters.
func (j *Job) IsComeback() bool { return j.HasFinished() && !j.HasOwnLogin }

// skipsOnlyFinished reports whether each record that a verdict skips is finished, or repeats one that it writes. Such a verdict
// is right even if the topic was created again.
func (j *Job) skipsOnlyFinished(v *ids.Verdict) bool {
	if v.Refusal != nil {
		return false
	}
	isWritten := make(map[ids.ID]bool, len(v.Write))
	for _, i := range v.Write {
		isWritten[j.Records[i].ID] = true
	}
	for i, r := range j.Records {
		if !j.finished[i] && !isWritten[r.ID] {
			return false
		}
	}
	return true
}
