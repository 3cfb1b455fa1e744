package plan

// noEnd is beyond every offset.
const noEnd = 1<<63 - 1

const (
	// manyOriginals is how many a write must want in a partition to look like a part of a replay.
	manyOriginals = 16
	// Credit is counted in records. A Fetch earns a little, to find out whether reading ahead is of use. A record that was
	// read ahead and is used earns much, since it has saved a round trip.
	creditByFetch = 3
	creditByUse   = 128
	maxCredit     = 1 << 15
	// A record costs one more for each bytesPerCredit. So a saved round trip pays for 64 KiB at most.
	bytesPerCredit = 512
	// leastBatches keeps the waste small: the broker cuts the last batch of a Fetch.
	leastBatches = 4
)

// Range has the offsets from From to just before End.
type Range struct{ From, End int64 }

// Overlaps reports whether two ranges share an offset.
func (r Range) Overlaps(o Range) bool { return r.From < o.End && o.From < r.End }

// Read describes a Fetch.
type Read struct {
	From   int64
	Size   int32
	Needed Range // batches outside it are read ahead
}

// Demand describes what a write wants from a partition.
type Demand struct {
	Count  int   // of its originals, cached or not
	Within Range // nothing outside it is read ahead
}

// Ahead decides how much of a partition is read before anybody wants it. A shuffled replay of small batches would otherwise
// take a round trip for each original. No single write shows whether the records between its originals will be wanted, too. So
// reading ahead begins small, and grows only while it is used. All writes share it.
type Ahead struct{ credit int64 }

// NoteUsed records the first use of so many records that were read ahead.
func (a *Ahead) NoteUsed(count int) { a.credit = min(a.credit+int64(count)*creditByUse, maxCredit) }

// Widen makes a Fetch for originals larger, so that it also brings the records around them. Later repeats may need those,
// and then save a round trip. first and size describe the Fetch that is needed now.
//
// The added records are paid for with credit. They stay within d.Within, and end where the cache has a record. The Fetch
// stays as it is if the write wants few originals, or if only a few batches would be added.
func (a *Ahead) Widen(first int64, size int32, s *Sizer, d Demand, isCached func(int64) bool) Read {
	read := Read{From: first, Size: size, Needed: Range{0, noEnd}}
	if d.Count < manyOriginals || s.batches == 0 {
		return read
	}
	a.credit = min(a.credit+creditByFetch, maxCredit)
	perBatch, perOffset := s.bytes/s.batches, s.bytes/s.offsets+1
	price := 1 + perOffset/bytesPerCredit
	needed := Range{first, first + max(1, int64(size)/perOffset)}
	most := min(a.credit/price, (MaxBytes-int64(size))/perOffset)

	// It also reads backwards. Otherwise the start of each hole in the cache would stay, and take further round trips.
	wide, extra := needed, int64(0)
	for ; extra < most && wide.End < d.Within.End && !isCached(wide.End); extra++ {
		wide.End++
	}
	for ; extra < most && wide.From > d.Within.From && !isCached(wide.From-1); extra++ {
		wide.From--
	}
	if extra*perOffset < leastBatches*perBatch {
		return read
	}
	a.credit -= extra * price
	return Read{From: wide.From, Size: int32(min((wide.End-wide.From)*perOffset+perBatch/2, MaxBytes)), Needed: needed}
}
