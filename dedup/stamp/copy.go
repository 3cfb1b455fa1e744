package stamp

// Place is a partition, as one client writes to it.
type Place struct {
	Client string
	// Topic is the caller's handle for one incarnation of a topic. A topic that is deleted and
	// created again must get another handle.
	Topic     uint32
	Partition int32
}

// Record identifies a record by its content.
type Record struct {
	Sum  uint64 // digest of key, value and headers
	Key  uint64 // digest of the key; 0 if there is none
	Time int64  // timestamp in milliseconds
}

// Slot is the place of a batch in its producer's sequence. Kafka lets only one batch fill it.
type Slot struct {
	ProducerID int64
	Epoch      int16
	First      int32 // sequence of the first record
}

// State is what is known of a copy.
type State uint8

const (
	OnTheWay State = iota // no broker has answered yet
	Stored                // a broker said that it is stored
	Unknown               // it may be stored, now or later
	Taken                 // its slot can't be filled any more; only the log shows what is in it
)

// Copy is a batch that was sent upstream, and for which its client surely has no success. It
// belongs to its Table; callers only read it.
type Copy struct {
	Place Place
	Slot  Slot
	State State
	// Offset is the offset of the first record if State is Stored, or −1 if the broker did not
	// say. If State is Taken, the caller may keep an offset here that the batch can't lie before.
	Offset  int64
	Records []Record // nil until Read sets them
	// Searches belongs to the caller. It counts the searches in the log that failed.
	Searches int

	spent []receiptState // the receipt of each record
	left  int            // number of receipts that aren't over
	since int64          // when it was opened, on the caller's clock
	// refilling lists the records that are being written into the slot once more; nil means all.
	// partly is set once only some of them were. If that happens a second time, unsure is set:
	// a broker's success then tells how many records the slot holds, but not which.
	refilling      []int
	partly, unsure bool
	refilled       bool // all records were written into the slot once more
	// follows has an offset for each record, −1 for none: where the newest value of the
	// record's key is stored. The record pays for a success only if it is stored behind that.
	// follows is nil if no record has such an offset.
	follows []int64
	// outdated is set for a record once its client has sent another value of its key, whether that is
	// stored or not. The record can then answer a retry only if a later one in the batch sets the key.
	outdated []bool
	rank     []int32 // position of each record in the batch that fills the slot; nil if that has them all
	gone     bool    // removed from the table
}

// isRetriedBy reports whether a batch is a retry of the whole copy: it has the same records,
// none of them is older, and all of them are open.
func (c *Copy) isRetriedBy(batch []Record) bool {
	if len(batch) != len(c.Records) {
		return false
	}
	for i, r := range batch {
		if c.Records[i].Sum != r.Sum || c.Records[i].Time > r.Time || c.spent[i] != open {
			return false
		}
	}
	return true
}

// Partly reports whether some of the records were written into the slot without the
// others.
func (c *Copy) Partly() bool { return c.partly }

// mustFollow records that a record in flight pays for a success only if it is stored behind
// offset.
func (c *Copy) mustFollow(record int, offset int64) {
	if c.follows == nil {
		c.follows = make([]int64, len(c.Records))
		for i := range c.follows {
			c.follows[i] = -1
		}
	}
	c.follows[record] = max(c.follows[record], offset)
}

// Complete reports whether the slot of a stored copy holds all of its records, so that they
// follow each other from Offset on.
func (c *Copy) Complete() bool { return c.rank == nil }

// Gone reports whether the copy has left the table. It pays for no success any more.
func (c *Copy) Gone() bool { return c.gone }

// Oldest returns the earliest timestamp of the copy and its records, in milliseconds.
func (c *Copy) Oldest() int64 {
	oldest := c.since
	for _, r := range c.Records {
		oldest = min(oldest, r.Time)
	}
	return oldest
}

// Since returns when the copy was opened.
func (c *Copy) Since() int64 { return c.since }

// receiptState is the state of the receipt for one record.
type receiptState uint8

const (
	open  receiptState = iota
	spent              // it paid for a success, which the client may still miss
	over               // ended for good
)

// Claim connects a record of a batch with the copy's record that it is a retry of.
type Claim struct {
	Copy *Copy // nil if the record is new
	At   int   // index of the record in the copy
}

// Offset returns the offset of the claimed record, −1 if it is not known.
func (c Claim) Offset() int64 {
	if c.Copy.State != Stored || c.Copy.Offset < 0 {
		return -1
	}
	if c.Copy.rank != nil {
		return c.Copy.Offset + int64(c.Copy.rank[c.At])
	}
	return c.Copy.Offset + int64(c.At)
}

// IsOpen reports whether the record may pay for a success.
func (c Claim) IsOpen() bool { return c.Copy.spent[c.At] == open }

// IsSpent reports whether the record pays for a success that its client may still miss.
func (c Claim) IsSpent() bool { return c.Copy.spent[c.At] == spent }

// MustFollow reports whether the record pays only if it turns out to be stored behind another value
// of its key, or if a later value comes with it.
func (c Claim) MustFollow() bool {
	return c.Copy.outdated[c.At] || c.Copy.follows != nil && c.Copy.follows[c.At] >= 0
}
