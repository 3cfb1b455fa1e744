package differential

import (
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// refusal is an error that the hops return for one batch. It is for errors that Kafka can't
// be made to return at the right time.
type refusal struct {
	code int16
	// lasting means that every copy of the batch is refused until the row is over.
	// Otherwise only the first is.
	lasting bool
}

// stored reports whether the error means that the broker has stored the batch. That is so
// for REQUEST_TIMED_OUT and NOT_ENOUGH_REPLICAS_AFTER_APPEND. With any other error, the
// broker never gets the batch.
func (r refusal) stored() bool { return r.code == 7 || r.code == 20 }

func (r refusal) String() string {
	if r.lasting {
		return fmt.Sprintf("error %d", r.code)
	}
	return fmt.Sprintf("error %d once", r.code)
}

// slot identifies a batch.
type slot struct {
	partition int32
	pid       int64
	first     int32
}

// hops are proxies in front of the brokers, for both sides. Like a broker, they handle the
// requests of a connection one after the other.
type hops struct {
	mu      sync.Mutex
	refused map[slot]refusal
	held    map[slot]*hold
	struck  map[int32]int // answers that were refusals, by partition
}

func newHops() *hops {
	return &hops{refused: make(map[slot]refusal), held: make(map[slot]*hold), struck: make(map[int32]int)}
}

// hold holds back the answer to a batch.
type hold struct {
	reached chan struct{} // closed when the answer has come
	release chan struct{} // closed to pass it on
}

// refuse makes the hops answer a batch with r.
func (h *hops) refuse(s slot, r refusal) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refused[s] = r
}

// hold holds back the next answer to a batch until it is released.
func (h *hops) hold(s slot) *hold {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held[s] = &hold{make(chan struct{}), make(chan struct{})}
	return h.held[s]
}

// forget cancels all refusals and holds that have not happened yet.
func (h *hops) forget() {
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.refused)
	clear(h.held)
}

// strikes returns how many answers for a partition were refusals by the hops.
func (h *hops) strikes(partition int32) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.struck[partition]
}

// fate returns what must happen to a batch that has arrived.
func (h *hops) fate(s slot) (refusal, *hold) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r, back := h.refused[s], h.held[s]
	if !r.lasting {
		delete(h.refused, s)
	}
	delete(h.held, s)
	return r, back
}

func (h *hops) serve(x *tap.Exchange) {
	var r refusal
	var held *hold
	var produce wire.Produce
	if produce.Peek(x.Request) == nil && len(produce.Partitions) == 1 {
		p := &produce.Partitions[0]
		r, held = h.fate(slot{p.Index, p.Batch.ProducerID, p.Batch.BaseSequence})
	}
	var answer []byte
	refused := r.code != 0
	if !refused || r.stored() {
		if answer = x.Forward(); answer == nil {
			return
		}
		refused = refused && appended(produce.Header.Version, answer)
	}
	if refused {
		h.mu.Lock()
		h.struck[produce.Partitions[0].Index]++
		h.mu.Unlock()
		answer = produce.AppendResponse(nil, func(int) wire.PartitionResponse {
			return wire.PartitionResponse{ErrorCode: r.code, BaseOffset: -1, LogAppendTime: -1, LogStartOffset: -1}
		})
	}
	if held != nil {
		close(held.reached)
		<-held.release
	}
	x.Answer(answer)
}

// appended reports whether the answer to a Produce request is a success.
func appended(version int16, frame []byte) bool {
	r, err := wire.DecodeResponse(int16(kmsg.Produce), version, frame)
	return err == nil && raw.AnswerOf(r).Code == 0
}
