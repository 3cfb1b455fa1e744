// Package core makes the decisions of one client's writer for one partition. The writer is an idempotent producer:
// it has one producer id, consecutive sequence numbers, and at most five batches in flight.
//
//	part ─► waiting ─► stamped, in a batch ─► stored, not stored, or in doubt
//	           ▲              │  ▲
//	           └─ new epoch ──┘  └─ rewind: the same stamps again
//
// A part is a batch of the client. Parts that wait are joined into one batch. These rules keep each part once
// and in order:
//
//   - A stamp never gets other records. Kafka acknowledges an equal range without comparing them.
//   - A first batch goes alone, since a broker without state accepts any sequence number.
//   - Only its own success, or the log, proves that a batch is stored.
//   - If the broker may have forgotten the producer, a batch in doubt is looked for before it goes again.
//   - After an error, nothing is sent until all batches in flight have their responses. Then the oldest one decides.
//     Only if the client has to follow the leader by itself, it gets each error as it comes.
//   - If a batch is written under a new epoch, so are all after it.
//   - If the client gets a retriable error, all its parts get it. A final error belongs to the batch that got it.
//   - Acks belong to a batch. Parts with different acks are not joined, and only a batch whose client has asked for
//     less is ever lowered.
//
// send.go decides what is sent, settle.go what a response means, and refusals.go what follows if the broker refuses a
// batch. leaderless.go says how long a writer waits for a leader. Under a rule, a filter comes first; see filter.go.
// marks.go has the rules for topics that must get no producer id.
//
// The package is a pure core: no sockets, goroutines, locks or clock. Times are nanoseconds on the caller's clock.
// The rules are the dialogues in testdata.
package core

import "slices"

// MaxInFlight is how many of a producer's last batches a broker remembers.
const MaxInFlight = 5

// Stamp is the producer id, the epoch and the first sequence number of a batch or a part.
type Stamp struct {
	ProducerID int64
	Epoch      int16
	First      int32
}

func (s Stamp) sameEpoch(other Stamp) bool {
	return s.ProducerID == other.ProducerID && s.Epoch == other.Epoch
}

// Origin says where a part's stamp comes from.
type Origin uint8

const (
	// Fresh is a part that the writer stamps.
	Fresh Origin = iota
	// Inherited is a part that an earlier writer has sent. It keeps its stamp, and may be stored already.
	Inherited
	// Refill is a part for a slot that other records may fill. It keeps its stamp. The log is searched for it only
	// if that is a mark, since only its owner can tell what the slot holds.
	Refill
	// Filtered is a part under a rule. It is not sent, but goes to the filter.
	Filtered
	// Claimed is a batch of the filter, for a slot in which ids are pending. It keeps its stamp. Its errors are for
	// the filter, and fail no other part.
	Claimed
)

// Part is one batch as the client has sent it. The writer may join several into one batch for the broker, hence the name.
type Part[T any] struct {
	Part    T // the caller's own part, which the core only hands back
	Origin  Origin
	Records int32
	Bytes   int
	Codec   int16 // 0 unless it is compressed
	// Acks is what the part is sent with. Acks0 is set if its client has asked for acks=0, and so never learns of an error.
	Acks  int16
	Acks0 bool
	// MayLower is set if its client has asked for acks=1, and gets that while the followers fail; see followers.go.
	MayLower bool
	// Remembered is the time until which a broker surely keeps the producer's state, if this is its last batch.
	Remembered int64
	// MaxParts limits the parts of a batch that contains this one. Zero means no limit.
	MaxParts int
	// NeedsMark is set if a fresh part must go without a producer id.
	NeedsMark bool

	// The caller sets these two unless the part is Fresh. Otherwise Send does.
	Stamp  Stamp
	Before int32 // how many records of its batch come before it
}

// Sequence is what a writer without parts hands on to the next one.
type Sequence struct {
	next   Stamp
	usable bool // next follows the last batch that was sent; otherwise a new epoch is needed
	// mayRecur is set if a batch of this epoch may reach the broker later: as a delayed copy, or with its client's retry.
	// Another producer id then takes the place of the next epoch. Redpanda does not fence an older epoch, but compares
	// its sequence numbers with those of the newer one. It would acknowledge one batch for storing the other.
	mayRecur bool

	// Until trustedUntil, the leader is known to have state for the producer id and the epoch of trusted.
	trusted      Stamp
	trustedUntil int64

	roundTrip int64 // 0 before the first success
	maxBytes  int   // learnt from a batch that was too large; 0 if there was none
}

// progress is how far the current attempt for a batch has come.
type progress uint8

const (
	unsent progress = iota
	inFlight
	stored
	failed
)

// batch is one or more parts under one stamp.
type batch[R any] struct {
	Batch
	// remembered is the latest Part.Remembered of its parts, since a broker counts from the batch's newest timestamp.
	remembered int64
	acks0      bool
	mayLower   bool

	// These change how the batch is sent again. No other batch inherits them.
	isLowered    bool  // its last attempt had acks=1; with acks0, so have all later ones
	stampRefusal int16 // if it is not 0, the batch has got this error with its stamp, and goes without

	progress progress
	// These belong to the last attempt.
	ticket     Ticket
	sentAt     int64
	answeredAt int64
	response   Response[R] // if it is stored or has failed

	// resent is set once it has had a second attempt. A success may then be for a copy that was stored earlier.
	resent bool
	// inDoubt is set if an attempt may have stored it, or may still do so. No later error clears it, since an error is only
	// about its own attempt.
	inDoubt bool
	// searched is 0 until a search has missed it. rewind resets it, since the next attempt can store the batch.
	searched Searched
	// hasExpired is set if its last response came after remembered. While mustLook is set, a search comes before its next
	// attempt. See forgotten.go.
	hasExpired bool
	mustLook   bool

	lateAttempt lateAttempt
}

// Batch describes a batch that has a stamp.
type Batch struct {
	Stamp   Stamp
	Origin  Origin
	Parts   int
	Records int32
}

// Need is what a writer waits for, apart from responses.
type Need uint8

const (
	Nothing Need = iota
	// Epoch means that the caller must call Begin with an epoch that the partition has never seen, and that is
	// higher than the earlier ones.
	Epoch
	// ProducerID means that the caller must call Begin with another producer id.
	ProducerID
	// Search means that the caller must look for the Unsettled batches in the log. It calls Found for each that is
	// there. If the first is not among them, it calls NotFound.
	Search
	// Filter means that the caller must call BeginFilter.
	Filter
)

// Writer is the state of one partition. R holds the fields of a response that no decision depends on. The zero value needs
// an epoch.
//
// Each part is in one queue from Add until its answer. The oldest parts belong to the batches, in the same order, and
// the others wait. So a batch needs no list of its parts, and answers leave in the client's order.
type Writer[T, R any] struct {
	// Retries says whether the writer sends a batch again after a leader change or a broken connection.
	// Otherwise all parts fail.
	Retries bool
	// TrustsOffsets says whether a former leader's error without an offset counts as "not stored"; see
	// produceerr.Response.IsTurnedAway.
	TrustsOffsets bool
	// Serial limits the batches in flight to one. It is for brokers that don't check sequence numbers.
	Serial bool
	// FollowersLag says that the batches that may be lowered are; see followers.go.
	FollowersLag bool
	// Patience is added to the time after which a batch is overdue.
	Patience int64

	Sequence
	// parts has the oldest part first. Those of batches come before those that wait.
	parts queue[Part[T]]
	// stamped is the sum of Parts over batches.
	stamped int
	// batches has the oldest first, and at most MaxInFlight. The first is never stored: settle would have answered it.
	batches []batch[R]

	// inFilter is how many parts the filter has. Only its batch comes before them.
	inFilter int
	// filterBeganAt is the time of the last BeginFilter.
	filterBeganAt int64
	// Until lingersUntil, a batch that is not full may wait for the client's next parts; see noteSuccess and linger.
	lingersUntil int64

	// told is an error that the client has got for some parts. The others get it when their outcomes are known.
	told *Response[R]

	// isCrowded is set for good once the client has had more parts unanswered than can be in flight. Only then are batches
	// paced.
	isCrowded bool
	// lacksReplicas is the result of LacksReplicas.
	lacksReplicas bool
	// While searching is set, the oldest batch is in doubt, and only Found, NotFound or Fail can decide on it.
	searching bool
	// failing is set from a retriable error for the client until the next success. The client retries meanwhile, so the
	// writer does not.
	failing bool
	// refusedIDs counts the producer ids that the brokers have refused since the last success.
	// refusedAlone is the final error that a single part has got since the last success, or 0; see lasts.
	refusedAlone int16
	refusedIDs   int
	// needsID is set if the brokers have refused the producer id itself, so that a new epoch would not help.
	needsID bool
	// tickets is the last ticket. None is given out twice, so a late response can't be taken for that to a newer attempt.
	tickets Ticket
	// waitedFor is the last mark whose late attempt was waited for. That pause counts for the other marks of its epoch, too.
	waitedFor Stamp
	// lastMark is that of the last inherited batch that is stored, and lastMarkAt is its offset; see SearchFrom.
	lastMark   Stamp
	lastMarkAt int64
	// lastSentAt is the time from which Plan counts the gap to the next batch.
	lastSentAt int64

	// answers has the outcomes that the caller has not fetched yet, in the client's order.
	answers []Answer[T, R]
}

// Add appends a part.
func (w *Writer[T, R]) Add(p Part[T]) {
	w.parts.push(p)
	w.isCrowded = w.isCrowded || len(w.parts.all()) > MaxInFlight
}

// Parts returns the parts that have no answer yet, oldest first. The slice is valid until the next change.
func (w *Writer[T, R]) Parts() []Part[T] { return w.parts.all() }

// Waiting returns the parts that are in no batch. The slice is valid until the next change.
func (w *Writer[T, R]) Waiting() []Part[T] { return w.parts.all()[w.stamped:] }

// InFlight returns how many batches wait for their responses.
func (w *Writer[T, R]) InFlight() (n int) {
	for i := range w.batches {
		if w.batches[i].progress == inFlight {
			n++
		}
	}
	return n
}

// IsFailing reports whether the client has got a retriable error, and no success since. Errors then pass at once.
func (w *Writer[T, R]) IsFailing() bool { return w.failing }

// LacksReplicas reports whether the last batch that was not lowered has found too few replicas.
func (w *Writer[T, R]) LacksReplicas() bool { return w.lacksReplicas }

// RoundTrip returns how long the leader usually takes for a batch, or 0.
func (w *Writer[T, R]) RoundTrip() int64 { return w.roundTrip }

// Need returns what the caller has to do before the writer can go on.
func (w *Writer[T, R]) Need() Need {
	waiting := w.Waiting()
	switch {
	case w.searching:
		return Search
	case w.inFilter > 0 || len(w.batches) > 0 || len(waiting) == 0:
		return Nothing
	case waiting[0].Origin == Filtered:
		return Filter
	case waiting[0].Origin != Fresh || w.canStamp(&waiting[0]):
		return Nothing
	case w.needsID || w.mayRecur:
		return ProducerID
	}
	return Epoch
}

// Begin gives the writer a new epoch, or a new producer id.
func (w *Writer[T, R]) Begin(producerID int64, epoch int16) {
	w.next, w.usable = Stamp{ProducerID: producerID, Epoch: epoch}, true
	w.needsID, w.mayRecur = false, false
	if waiting := w.Waiting(); len(waiting) > 0 && waiting[0].NeedsMark {
		w.next = firstMark(producerID, epoch)
	}
}

// EndEpoch makes the next batch wait for those in flight, and take a new epoch.
func (w *Writer[T, R]) EndEpoch() { w.usable = false }

// queue is a first-in first-out queue whose elements lie next to each other. It reuses its memory.
type queue[E any] struct {
	items []E
	head  int
}

// keptItems is the most elements for which an empty queue keeps its memory.
const keptItems = 64

func (q *queue[E]) all() []E { return q.items[q.head:] }

func (q *queue[E]) push(e E) {
	if len(q.items) == cap(q.items) && q.head > len(q.items)/2 {
		n := copy(q.items, q.all())
		clear(q.items[n:])
		q.items, q.head = q.items[:n], 0
	}
	q.items = append(q.items, e)
}

func (q *queue[E]) pushFront(e E) {
	if q.head == 0 {
		q.items = slices.Insert(q.items, 0, e)
		return
	}
	q.head--
	q.items[q.head] = e
}

// drop removes the n oldest elements.
func (q *queue[E]) drop(n int) {
	clear(q.all()[:n])
	q.head += n
	switch {
	case q.head < len(q.items):
	case cap(q.items) > keptItems:
		*q = queue[E]{}
	default:
		q.items, q.head = q.items[:0], 0
	}
}
