package keyed

import (
	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/replay"
)

// Batch is a batch of a topic whose records have keys.
type Batch struct {
	Index     int // its index in the request
	Topic     string
	Rule      *Rule
	TopicID   [16]byte
	Identity  records.Identity
	Records   []keys.Record
	Values    []keys.Record     // see Keys.OtherValues; nil unless the rule is about record keys
	Counters  []records.Counter // headers to name if their records are left out
	Lacking   []records.Lacking // its records without an id
	Counted   []bool            // for each record: an earlier turn has counted it as stored; nil if none is
	Rows      []keys.Row        // see ReadRows
	Parts     []int32           // the sizes of the client's batches, if it stands for some that were decided together
	Timestamp int64             // the oldest of its records
	Looked    bool              // the next four are set
	Claimed   bool              // keys are pending in the slot Mine, in the shared store
	Mine      keys.Slot         // a new slot for the batch
	At        int64             // when its keys were looked up, in milliseconds
	Table     *keys.Table       // knows what is known of them
	Verdict   keys.Verdict
	Blind     bool // one of its slots could not be read
	// Unused are the slots for which it has claimed keys in the shared store, and written nothing yet.
	Unused []keys.Slot
	// Borrows says that Mine is the client's own stamp (see keys.Table.Borrow).
	Borrows bool
	Link    uint64      // the client's connection
	Joined  []byte      // the batch itself, if it borrows and has several Parts
	Made    *keys.Claim // the last new claim of its verdicts
	Lacks   keys.Lack   // what was missing for the last verdict
	// The client's own stamp. Producer.ID is −1 if it has none.
	Producer    keys.Producer
	Epoch       int16
	First, Last int32

	passed *replay.Passed // nil if it has no Rows
	end    int64          // see replay.Memory.Stored
}

// Continues reports whether the batch's next turn needs no new claim in the shared store. If slots
// can't be read, all old ones come first. Otherwise each turn would leave another one to be read.
func (kb *Batch) Continues() bool {
	return kb.Table.Continues(kb.Records) || kb.Blind && kb.Table.Pending() > 0
}

// ToWrite returns a batch of the records that the verdict says must be written. raw is the client's
// batch. It is decoded again, since the memory budget has no room for decompressed records.
func (kb *Batch) ToWrite(raw []byte) ([]byte, error) {
	decoded, err := records.Decode(raw)
	if err != nil {
		return nil, err
	}
	write := kb.Verdict.Write
	return decoded.Subset(func(i int) bool {
		if len(write) == 0 || write[0] != i {
			return false
		}
		write = write[1:]
		return true
	})
}
