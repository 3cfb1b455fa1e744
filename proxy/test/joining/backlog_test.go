package joining

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/step"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
)

func withoutRules(c *proxy.Config) { c.IDs.Rules = nil }

// backlog has more requests than are in flight one by one. On a new connection, the first one waits for a producer
// id. So it goes alone, and the others have arrived by then.
const backlog = "a b cd e f g h ij k l"

// offsetsOf returns the offsets in some answers, or the negative code for an error.
func offsetsOf(all [][]Answer) (offsets []int64) {
	for _, a := range slices.Concat(all...) {
		if a.Code != 0 {
			a.Offset = -100 - int64(a.Code)
		}
		offsets = append(offsets, a.Offset)
	}
	return offsets
}

func TestABacklogWithoutProducerIDsIsJoined(t *testing.T) {
	t.Parallel()
	r := NewStrictRig(t, 1<<20, withoutRules)
	Expect(t, "offsets", offsetsOf(r.Dial(t).Burst(mixedSingles(backlog)...)), []int64{0, 1, 2, 4, 5, 6, 7, 8, 10, 11})
	Expect(t, "requests upstream", r.Produces.Load(), 2)
	Expect(t, "batches that were written", r.Stats().Stamped.Load(), 10)
	Expect(t, "log", r.Values(t), "abcdefghijkl")
}

// Five batches are in flight, and the broker takes its time. What arrives meanwhile goes as one.
func TestWhatWaitsForASlotIsJoined(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig()
		c, all, release := r.Dial(t), Singles(1, -1, "a b c d e f g h"), make(chan struct{})
		c.WarmUp()
		r.HoldProduce(release)
		produces := r.CountProduces()
		for _, req := range all {
			c.Send(req)
			synctest.Wait()
		}
		close(release)
		for i, req := range all {
			Expect(t, "answer", AnswersOf(c.Receive(req, c.Next-int32(7-i))), []Answer{{0, 0, int64(1 + i)}})
		}
		Expect(t, "requests upstream", produces(), 6)
	})
}

func TestAJoinedBacklogIsAsOneAfterTheOther(t *testing.T) {
	t.Parallel()
	for seed, maxBytes := range []int{100, 150, 200, 250, 300, 1 << 20} {
		var produces [2]int32
		var results [2]string
		for way := range results {
			r := NewStrictRig(t, maxBytes, withoutRules)
			c := r.Dial(t)
			var got [][]Answer
			for some := range slices.Chunk(randomRequests(rand.New(rand.NewPCG(uint64(seed), 0)), -1), []int{1, 45}[way]) {
				got = append(got, c.Burst(some...)...)
			}
			results[way] = fmt.Sprintln(got, describeLog(r.Rig, t), r.Stats().Stamped.Load(), r.Stats().Duplicates.Load(), r.OpenCopies())
			produces[way] = r.Produces.Load()
		}
		Expect(t, fmt.Sprint("seed ", seed), results[1], results[0])
		Expect(t, fmt.Sprint("fewer requests upstream: ", produces), maxBytes < 1<<20 || produces[1] < produces[0], true)
	}
}

// librdkafka compresses only the batches that get smaller.
func TestBatchesWithAndWithoutACodecAreJoined(t *testing.T) {
	t.Parallel()
	for _, acks := range []int16{0, 1} {
		r, all := NewStrictRig(t, 1<<20), Singles(acks, -1, backlog)
		compressor, _ := kgo.DefaultCompressor(kgo.Lz4Compression())
		for i := 1; i < len(all); i += 2 {
			var b kmsg.RecordBatch
			b.ReadFrom(all[i].Topics[0].Partitions[0].Records)
			packed, used := compressor.Compress(new(bytes.Buffer), b.Records)
			b.Attributes = int16(used)
			all[i].Topics[0].Partitions[0].Records = batches.Encode(b, int(b.NumRecords), packed)
		}
		c := r.Dial(t)
		c.Burst(all...)
		c.CaughtUp()
		Expect(t, "requests upstream", r.Produces.Load(), 1)
		Expect(t, "log", r.Values(t), "abcdefghijkl")
	}
}

func TestABacklogWithRecordsWithoutIDsIsJoined(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, idempotent := range []bool{false, true} {
			r := NewStrictRig(t, 1<<20, store)
			c, pid := r.Dial(t), int64(-1)
			if idempotent {
				pid = c.ProducerID()
			}
			Expect(t, "offsets", offsetsOf(c.Burst(Singles(-1, pid, "a X b Y c Z d e")...)), []int64{0, 1, 2, 3, 4, 5, 6, 7})
			Expect(t, "requests upstream", r.Produces.Load(), 1)
			Expect(t, "offsets beside a repeat", offsetsOf(r.Dial(t).Burst(Singles(-1, -1, "f X a Y g h i")...)), []int64{8, 9, 0, 10, 11, 12, 13})
			Expect(t, "log", r.Values(t), "aXbYcZdefXYghi")
			Expect(t, "records without an id", r.Stats().WithoutID.Load(), 5)
		}
	})
}

// mixedSingles returns a request without a producer id for each word. Only its small letters have an id.
func mixedSingles(words string) (all []*kmsg.ProduceRequest) {
	for word := range strings.FieldsSeq(words) {
		all = append(all, ProduceRequest(9, 1, Mixed(word)))
	}
	return all
}

// A joined batch with ids leaves receipts for its values without one. Its parts come again: as they were, one by
// one, or in one batch with new records.
func TestRecordsWithoutIDsInABacklogAreStoredOnce(t *testing.T) {
	const backlog = "a A b B c C d D eE f F"
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, c := range []struct {
			retry   []string // the bursts
			offsets []int64  // nil if some may be unknown
			log     string
		}{
			{[]string{backlog}, []int64{0, 1, 2, 3, 4, 5, 6, 7, 8, 10, 11}, "aAbBcCdDeEfF"},
			{strings.Fields(backlog), []int64{0, 1, 2, 3, 4, 5, 6, 7, 8, 10, 11}, "aAbBcCdDeEfF"},
			{[]string{"aAbBcCdDeEfFgG"}, []int64{0}, "aAbBcCdDeEfFgG"},
			{[]string{"aA bB cC dD eE fFg G h", "a"}, []int64{0, 2, 4, 6, 8, 10, 13, 14, 0}, "aAbBcCdDeEfFgGh"},
			{[]string{"aA bB cC dD eE fFg G h a"}, nil, "aAbBcCdDeEfFgGh"}, // it is written in turns
			{[]string{backlog, "A a"}, []int64{0, 1, 2, 3, 4, 5, 6, 7, 8, 10, 11, 12, 0}, "aAbBcCdDeEfFA"},
		} {
			var lies atomic.Bool
			var produces atomic.Int32
			r, l := NewLyingRig(t, func(_, answer []byte) ([]byte, bool) {
				produces.Add(1)
				if lies.Load() {
					return ErrorInstead(answer, InDoubt), false
				}
				return nil, false
			}, ByHeader, store)
			l.TellProduce(l.F)
			lies.Store(true)
			for _, got := range r.Dial(t).Burst(mixedSingles(backlog)...) {
				Expect(t, "code", got[0].Code, InDoubt)
			}
			Expect(t, fmt.Sprint(produces.Load(), " requests upstream are few"), produces.Load() < 3, true)
			lies.Store(false)
			var offsets []int64
			again := r.Dial(t)
			for _, burst := range c.retry {
				offsets = append(offsets, offsetsOf(again.Burst(mixedSingles(burst)...))...)
			}
			if c.offsets != nil {
				Expect(t, fmt.Sprint("offsets of ", c.retry), offsets, c.offsets)
			}
			Expect(t, fmt.Sprint("log after ", c.retry), r.Values(t), c.log)
		}
	})
}

// The batch gets an error that leaves its outcome open, and is not stored. Its retry has as many values without
// an id as records with one. If those were written into its slot, the broker would take the others for stored.
func TestValuesWithoutIDsNeverFillASlotWithIDs(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, ByHeader, store)
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			return Refusal(req, InDoubt), nil, true
		})
		c := r.Dial(t)
		Expect(t, "code", c.Burst(mixedSingles("ABab")...)[0][0].Code, InDoubt)
		for _, word := range []string{"AB", "ab"} {
			Expect(t, "code", c.Burst(mixedSingles(word)...)[0][0].Code, 0)
		}
		Expect(t, "log", r.Values(t), "ABab")
	})
}

// The broker names the records that it refuses. So it takes only one more request to store all others.
func TestPartsThatTheBrokerBlamesAreTakenOutAtOnce(t *testing.T) {
	t.Parallel()
	for name, rules := range map[string]func(*proxy.Config){"no rule": withoutRules, "ids": ByHeader} {
		r := NewRig(t, rules)
		c := r.Dial(t)
		var produces atomic.Int32
		r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			produces.Add(1)
			resp := Refusal(req, wire.InvalidRecord).(*kmsg.ProduceResponse)
			told := &resp.Topics[0].Partitions[0]
			decoded, _ := records.Decode(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
			for i := range decoded.Len() {
				var one identity.Record
				if decoded.Record(i, &one); strings.ContainsAny(string(one.Value), "xyz") {
					told.ErrorRecords = append(told.ErrorRecords, kmsg.ProduceResponseTopicPartitionErrorRecord{RelativeOffset: int32(i)})
				}
			}
			return resp, nil, told.ErrorRecords != nil
		})
		all := Singles(1, -1, "a b x c d ey f g z h i j")
		c.SendAtOnce(all)
		var offsets []int64
		var blamed []int32
		for i, req := range all {
			resp := c.Receive(req, c.Next-int32(len(all)-1-i)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			offsets = append(offsets, max(-1, resp.BaseOffset)-int64(resp.ErrorCode))
			for _, e := range resp.ErrorRecords {
				blamed = append(blamed, e.RelativeOffset)
			}
		}
		const refused = -1 - int64(wire.InvalidRecord)
		Expect(t, name+": offsets", offsets, []int64{0, 1, refused, 2, 3, refused, 4, 5, refused, 6, 7, 8})
		Expect(t, name+": records that are blamed", blamed, []int32{0, 1, 0})
		Expect(t, fmt.Sprint(name, ": ", produces.Load(), " requests upstream are few"), produces.Load() <= 3, true)
		Expect(t, name+": log", r.Values(t), "abcdfghij")
	}
}

// The joined batch gets an error. Its parts come again: one by one, in pairs, or as a backlog with new ones.
func TestPartsOfAJoinedBacklogAreStoredOnce(t *testing.T) {
	t.Parallel()
	for _, stored := range []bool{false, true} {
		for _, size := range []int{1, 2, 20} {
			var produces atomic.Int32
			r, l := NewLyingRig(t, func(_, answer []byte) ([]byte, bool) {
				if produces.Add(1) == 2 && stored {
					return ErrorInstead(answer, InDoubt), false
				}
				return nil, false
			})
			l.TellProduce(l.F)
			var seen atomic.Int32
			r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				if seen.Add(1) == 2 && !stored {
					return Refusal(req, InDoubt), nil, true
				}
				return nil, nil, false
			})
			all := Singles(1, -1, backlog+" m n")
			got := r.Dial(t).Burst(all[:10]...)
			Expect(t, "the first and the last code", []int16{got[0][0].Code, got[9][0].Code}, []int16{0, InDoubt})
			c := r.Dial(t)
			got = nil
			for some := range slices.Chunk(all[1:], size) {
				got = append(got, c.Burst(some...)...)
			}
			what := fmt.Sprintf("stored %t, %d at a time: ", stored, size)
			Expect(t, what+"offsets", offsetsOf(got), []int64{1, 2, 4, 5, 6, 7, 8, 10, 11, 12, 13})
			Expect(t, what+"log", r.Values(t), "abcdefghijklmn")
		}
	}
}

// The client closes its connection when it has only some of the answers for a joined batch. Only the others are
// retries if they come again. Otherwise an equal message would be lost.
func TestOnlyPartsWithoutASuccessAreRetries(t *testing.T) {
	t.Parallel()
	for received, want := range map[int]string{1: "a", 4: "abcde", 9: "abcdefghijk", 10: "abcdefghijkl"} {
		r := missAnswers(t, received)
		for r == nil {
			r = missAnswers(t, received)
		}
		for _, got := range r.Dial(t).Burst(Singles(1, -1, backlog)...) {
			Expect(t, "code", got[0].Code, 0)
		}
		Expect(t, fmt.Sprint("log after ", received, " answers"), r.Values(t), "abcdefghijkl"+want)
	}
}

// missAnswers returns a rig whose client has sent the backlog, and seems to have received only some answers.
// It returns nil if the proxy's tick has come in between: that asks the kernel, which knows better.
func missAnswers(t *testing.T, received int) *Rig {
	r := NewRig(t)
	began := r.Common.Clock.Seconds()
	c := r.Dial(t)
	c.CaughtUp()
	s := r.TheSession(t)
	s.Unwatch()
	s.UplinkMu.Lock() // the reader is the first to see the end, and only after this
	before := s.Written.Load()
	*s.Arrived = func() int64 { return before + (s.Written.Load()-before)/10*int64(received) + 3 }
	s.UplinkMu.Unlock()
	c.Burst(Singles(1, -1, backlog)...)
	c.Conn.Close()
	r.AwaitSessions(t, 0)
	if r.Common.Clock.Seconds() != began {
		return nil
	}
	return r
}

// The writer follows the leader with the same slot. So a leader change costs no error, and no producer id.
func TestALeaderChangeStaysHidden(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		broker := NewBroker(t, kfake.NumBrokers(2))
		r := NewRigBefore(t, broker, broker.ListenAddrs()[:1], ByHeader, store)
		r.BrokerAddr = r.Addr().String()
		c, all := r.Dial(t), Singles(1, -1, "a b c d e a f")
		var offsets []int64
		for n, some := range slices.Collect(slices.Chunk(all, 2)) {
			Expect(t, "move", broker.MoveTopicPartition(Topic, 0, int32(n%2)), nil)
			offsets = append(offsets, offsetsOf(c.Burst(some...))...)
		}
		Expect(t, "offsets", offsets, []int64{0, 1, 2, 3, 4, 0, 5})
		log := r.ReadLog(t, 6)
		Expect(t, "producer id of the last record", log[5].ProducerID, log[0].ProducerID)
	})
}

// Each batch is too large to be joined with another, and the broker is slow.
func TestAClientThatFallsBehindIsNamed(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*proxy.Config){"without a rule": withoutRules, "with one": ByHeader} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var all []*kmsg.ProduceRequest
			for i := range 80 {
				all = append(all, ProduceRequest(9, 1, WithIDs(0, fmt.Sprintf("%0100d", i))))
			}
			r := NewStrictRig(t, len(all[0].Topics[0].Partitions[0].Records), change)
			r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
				if len(r.Notices()) == 0 {
					time.Sleep(step.LagNoticeAfter / 20)
				}
				return nil, nil, false
			})
			c := r.Dial(t)
			for _, req := range all {
				c.Send(req)
			}
			r.SaidOnce(t, "sends faster than Oncegate can write for it", "more partitions")
		})
	}
}
