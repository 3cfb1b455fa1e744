package proxy

import (
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/proxy/lanes"
	"github.com/oncegate/oncegate/proxy/outcome"
	"github.com/oncegate/oncegate/proxy/windows"
)

// reply is what to do with the answer to a request.
type reply uint8

const (
	replyPass    reply = iota // forward it as it is; a large one without holding it in memory
	replyProduce              // a Produce answer: the cores learn from it
	replyRewrite              // it has addresses or api versions to change
	replyLocal                // Oncegate itself answers
	replyToken                // it is a SASL token without a Kafka header
	replyAsked                // Oncegate itself has asked
)

// pending is a request that the client has no answer to yet. A session keeps them in the order
// in which they came. The answers go out in the same order.
type pending struct {
	key, version  int16
	correlationID int32
	reply         reply
	resent        bool // a copy was sent over an upstream connection that broke
	timed         bool // by the session's stopwatch
	waited        bool // it waited for another batch before it went upstream
	unheard       bool // its client wants no answer (acks=0); it is never in the queue
	behindUnheard bool // the request before it gets no answer (acks=0)

	// request is the client's frame with its length prefix. sent is what goes upstream: the
	// same bytes, or a part of the request. chunk keeps the memory of both as long as the
	// request may have to be sent again. They are nil if it may not be.
	request, sent []byte
	chunk         *frame.Chunk
	cost          int64 // bytes taken from the memory budget

	// topic and topicID name the topic if a Produce request has only one, and are zero
	// otherwise. topic is a part of request.
	topic   []byte
	topicID [16]byte

	// batches holds the state of each partition in a Produce request, in the request's order.
	// stamps holds more about the batches that have a producer id of Oncegate's own. It is
	// empty if there are none.
	batches []batch
	stamps  []stamped

	// keyed holds the batches with keys. It is set only if unheard is.
	keyed []*keyed.Batch

	// asked receives the answer if Oncegate itself sent the request to find something out.
	asked chan<- []byte

	records [][]byte // the bytes of each batch; set when needed
	since   int64    // when it came, on the proxy's clock in nanoseconds
	upTo    int64    // number of bytes that the client had been sent, including the answer to it
	answer  []byte   // replyLocal: the whole answer with its length prefix
	split   []byte   // memory for sent, if that is only a part of the client's frame
	spent   *pending // the next one in a list of requests to let go
}

// allocPending returns a pending request with room for one batch right behind it. That takes one
// allocation instead of three.
func allocPending() *pending {
	p := new(struct {
		pending
		batch [1]batch
		stamp [1]stamped
	})
	p.batches, p.stamps = p.batch[:0], p.stamp[:0]
	return &p.pending
}

// silent reports whether the client gets no answer to p.
func (p *pending) silent() bool { return p.asked != nil }

// answeredAtOnce reports whether a working broker answers the request at once. A Fetch, for
// example, may wait for new records.
func (p *pending) answeredAtOnce() bool {
	return p.reply == replyProduce || p.reply == replyAsked || repeatable(p.key)
}

// repeatable reports whether the Produce request can be sent twice without harm, because the
// broker recognises the second copy. A batch without a sequence would be stored twice.
func (p *pending) repeatable() bool {
	for i := range p.batches {
		if p.batches[i].fate == fateUntracked {
			return false
		}
	}
	return len(p.batches) > 0
}

// hasOwnSequences reports whether an unanswered batch was forwarded with its client's sequences.
func (p *pending) hasOwnSequences() bool {
	for i := range p.batches {
		if f := p.batches[i].fate; f == fateTracked || f == fateChecked {
			return true
		}
	}
	return false
}

// batch is one partition of a Produce request.
type batch struct {
	fate      fate
	partition int32 // its number
	own       bool  // the client gets answer, not the broker's
	retry     bool  // it is known to be a retry, and goes upstream all the same
	written   bool  // fateLocal: it is no duplicate; its records were written beside the request
	notLeader bool  // asked about its producer, the broker said that it does not lead the partition
	answer    wire.PartitionAnswer
	tracked   windows.Batch // fateTracked
}

// reword replaces the broker's answer for b by one with this code.
func (b *batch) reword(code int16) { b.own, b.answer = true, failure(code) }

// answerLocally gives b an answer of Oncegate's own. It does not go upstream.
func (b *batch) answerLocally(a wire.PartitionAnswer) { b.fate, b.own, b.answer = fateLocal, true, a }

// fate says who answers a batch, and what is known of it.
type fate uint8

const (
	fateUntracked fate = iota // the broker; Oncegate does not follow the batch
	fateChecked               // the broker, which recognises a copy by its sequence (for example, in a transaction)
	fateTracked               // the broker; a window of dedup waits for the answer
	fateStamped               // the broker; the batch has a stamp, whose outcome is awaited
	fateKeyed                 // the same, for a batch whose records have keys
	fateSettled               // the broker has answered
	fateLocal                 // Oncegate itself
)

// stamped is what is known of a batch that has a producer id of Oncegate's own.
type stamped struct {
	outcome.Batch
	turn  lanes.Turn
	keyed *keyed.Batch // fateKeyed; receipts then know nothing of the batch
}

// queue is a first-in first-out queue of pending requests. It reuses its memory.
type queue struct {
	ring       []*pending
	head, size int
}

func (q *queue) push(p *pending) {
	if q.size == len(q.ring) {
		grown := make([]*pending, max(8, 2*len(q.ring)))
		for i := range q.size {
			grown[i] = q.at(i)
		}
		q.ring, q.head = grown, 0
	}
	q.ring[(q.head+q.size)&(len(q.ring)-1)] = p
	q.size++
}

// at returns the i-th oldest.
func (q *queue) at(i int) *pending { return q.ring[(q.head+i)&(len(q.ring)-1)] }

func (q *queue) pop() *pending {
	p := q.ring[q.head]
	q.ring[q.head] = nil
	q.head = (q.head + 1) & (len(q.ring) - 1)
	q.size--
	return p
}
