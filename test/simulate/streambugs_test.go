package simulate

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// flaw is a bug that is planted in the twin without Oncegate. So these tests of the referee don't depend
// on what Oncegate does.
type flaw int

const (
	noFlaw         flaw = iota
	fiveInFlight        // a connection has only five requests in flight
	idsFirst            // in a retry, the records with an id are written first
	tombstoneAgain      // a retry that begins with a tombstone also ends with it
	tombstoneLost       // a tombstone is left out of its batch
	retriesCount        // retries are stored again, and the run is judged as if Oncegate were there
	partitionsWait      // each batch of a request takes a round trip
)

// flawedRelay is what a flaw needs to know of a connection.
type flawedRelay struct {
	w     *world
	room  chan struct{} // has an element for each request in flight
	ended chan struct{}
}

func newFlawedRelay(w *world) *flawedRelay {
	return &flawedRelay{w: w, room: make(chan struct{}, 5), ended: make(chan struct{})}
}

func (f *flawedRelay) end() { close(f.ended) }

func (f *flawedRelay) answer(frame []byte) []byte {
	if f.w.flaw == fiveInFlight {
		<-f.room
	}
	return frame
}

// request may delay or change a client's request.
func (f *flawedRelay) request(frame []byte) []byte {
	if f.w.flaw == fiveInFlight {
		select {
		case f.room <- struct{}{}:
		case <-f.ended:
		}
	}
	h, err := wire.ParseRequestHeader(frame)
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(h.Version)
	if f.w.flaw == noFlaw || err != nil || h.Key != req.Key() || req.ReadFrom(frame[h.Len:]) != nil {
		return frame
	}
	for i := range req.Topics[0].Partitions {
		part := &req.Topics[0].Partitions[i]
		part.Records = f.batch(part.Records)
	}
	return wire.AppendRequest(nil, h.CorrelationID, string(h.ClientID), req)
}

func (f *flawedRelay) batch(batch []byte) []byte {
	w := f.w
	header, all := decodeRecords(batch)
	w.mu.Lock()
	first := messageName{string(all[0].Key), header.FirstTimestamp}
	isRetry := w.relayed[first]
	w.relayed[first] = true
	w.mu.Unlock()
	isTombstone := func(r kmsg.Record) bool { return r.Value == nil }
	switch {
	case w.flaw == partitionsWait:
		time.Sleep(w.plan.setting.kafka)
	case w.flaw == idsFirst && isRetry:
		slices.SortStableFunc(all, func(a, b kmsg.Record) int { return len(b.Headers) - len(a.Headers) })
	case w.flaw == tombstoneAgain && isRetry && isTombstone(all[0]):
		all = append(all, all[0])
	case w.flaw == tombstoneLost && len(all) > 1 && isTombstone(all[0]):
		all = all[1:]
	}
	for i := range all {
		all[i].OffsetDelta = int32(i)
	}
	header.LastOffsetDelta = int32(len(all) - 1)
	return encodeRecords(header, all)
}

// The referee convicts each flaw within 40 seeds, in a plan in which it acquits Kafka alone.
func TestFlawsAreFound(t *testing.T) {
	skipIfShort(t)
	for _, tc := range []struct {
		name   string
		flaw   flaw
		draw   func(uint64) plan
		breaks string
		seed   uint64 // where the search begins: this seed has found it before
	}{
		{"a backlog", fiveInFlight, drawSteady, "slow", 4},
		{"a backlog for the old leader takes long", fiveInFlight, drawElections, "slow", 4},
		{"a backlog for the old leader is overtaken", fiveInFlight, drawElections, "overtaken", 5},
		{"ids first change the order", idsFirst, drawElections, "order", 2},
		{"ids first delete rows", idsFirst, drawElections, "old", 11},
		{"a tombstone comes again behind its value", tombstoneAgain, drawFaults, "order", 11},
		{"a tombstone is lost", tombstoneLost, drawSteady, "early", 1},
		{"retries are stored again", retriesCount, drawElections, "twice", 4},
		{"one partition at a time", partitionsWait, drawCold, "slow", 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for i := range uint64(40) {
				p := tc.draw(tc.seed + i)
				w := judge(t, p, options{direct: true, flaw: tc.flaw})
				if w.broke(tc.breaks) && len(judge(t, p, options{direct: true}).found) == 0 {
					t.Logf("seed %d: %s", p.seed, w.report())
					return
				}
			}
			t.Error("40 seeds did not find the flaw")
		})
	}
}
