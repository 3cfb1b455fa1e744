package proxy

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/batches"
	"github.com/oncegate/oncegate/test/redis"
	"github.com/oncegate/oncegate/test/tap"
	"github.com/oncegate/oncegate/test/wait"
	"github.com/oncegate/oncegate/upstream"
)

// burst sends requests in one write, so that all but the first wait. It returns their answers, unless acks is 0.
func (c *testClient) burst(all ...*kmsg.ProduceRequest) (got [][]answerOf) {
	c.t.Helper()
	c.sendAtOnce(all)
	for i, req := range all {
		if req.Acks != 0 {
			got = append(got, answersOf(c.receive(req, c.next-int32(len(all)-1-i))))
		}
	}
	return got
}

// sendAtOnce sends requests in one write.
func (c *testClient) sendAtOnce(all []*kmsg.ProduceRequest) {
	c.t.Helper()
	var frames []byte
	for _, req := range all {
		c.next++
		request := wire.AppendRequest(make([]byte, 4), c.next, c.name, req)
		binary.BigEndian.PutUint32(request, uint32(len(request)-4))
		frames = append(frames, request...)
	}
	c.conn.SetDeadline(time.Now().Add(wait.Limit))
	if _, err := c.conn.Write(frames); err != nil {
		c.t.Fatal(err)
	}
}

// singles returns a request for each word, with a record for each letter.
func singles(acks int16, pid int64, words string) (all []*kmsg.ProduceRequest) {
	first := int32(0)
	for word := range strings.FieldsSeq(words) {
		b := lettered(0, word)
		if pid >= 0 {
			b.pid, b.epoch, b.first = pid, 0, first
		}
		all, first = append(all, produceRequest(9, acks, b)), first+int32(len(word))
	}
	return all
}

// strictRig is a rig whose broker refuses records with the value "!", and batches beyond a size.
type strictRig struct {
	*rig
	produces, questions, tooLarge atomic.Int32
}

func newStrictRig(t *testing.T, mostBytes int, change ...func(*Config)) *strictRig {
	broker, r := newBroker(t), new(strictRig)
	addr := listenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		h, _ := wire.ParseRequestHeader(x.Request)
		if x.Key == kmsg.Metadata && string(h.ClientID) == "test" {
			r.questions.Add(1)
		}
		var asked wire.Produce
		if x.Key != kmsg.Produce || asked.Peek(x.Request) != nil {
			x.Pass()
			return
		}
		r.produces.Add(1)
		codes := make([]int16, len(asked.Partitions))
		for i := range codes {
			if raw := asked.Records(x.Request, i); len(raw) > mostBytes {
				codes[i] = wire.MessageTooLarge
				r.tooLarge.Add(1)
			} else if bytes.Contains(raw[wire.BatchHeaderLen:], []byte("\x02!\x02\x04id")) {
				codes[i] = wire.InvalidRecord
			}
		}
		x.Request = asked.AppendSplit(nil, x.Request, func(i int) bool { return codes[i] == 0 })
		if asked.Acks == 0 {
			x.Send()
			return
		}
		var told wire.ProduceResponse
		answer := x.Forward()
		if told.Peek(h.Version, answer) == nil {
			x.Answer(asked.AppendMerged(nil, &told, answer, func(i int) (wire.PartitionAnswer, bool) {
				return wire.PartitionAnswer{ErrorCode: codes[i], BaseOffset: -1, LogAppendTime: -1}, codes[i] != 0
			}))
		}
	}))
	r.rig = newRigThrough(t, broker, addr, append([]func(*Config){byHeader}, change...)...)
	return r
}

// newRigThrough returns a rig whose proxy makes all its connections to addr, whatever the broker advertises.
func newRigThrough(t *testing.T, broker *kfake.Cluster, addr string, change ...func(*Config)) *rig {
	everyWay := func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	r := startRig(t, upstream.Config{Brokers: broker.ListenAddrs(), Network: everyWay}, broker, change...)
	r.network = nil
	return r
}

// wherever runs a test with each place for keys.
func wherever(t *testing.T, test func(t *testing.T, store func(*Config))) {
	inBothStores(t, test)
	t.Run("with a journal", func(t *testing.T) {
		t.Parallel()
		test(t, func(c *Config) { c.Keys.Journal.Dir, c.Keys.Journal.Log = t.TempDir(), zap.NewNop() })
	})
}

func TestWaitingRequestsShareTheirRoundTrips(t *testing.T) {
	wherever(t, func(t *testing.T, store func(*Config)) {
		for _, idempotent := range []bool{false, true} {
			r := newStrictRig(t, 1<<20, store)
			send := func() [][]answerOf {
				c, pid := r.dial(t), int64(-1)
				if idempotent {
					pid = c.producerID()
				}
				return c.burst(singles(-1, pid, "a bc d a ef")...)
			}
			want := [][]answerOf{{{0, 0, 0}}, {{0, 0, 1}}, {{0, 0, 3}}, {{0, 0, 0}}, {{0, 0, 4}}}
			expect(t, "answers", send(), want)
			if r.keys.AreVolatile() && idempotent { // the first repeat goes alone; see keys.Verdict.LeavesStep
				expect(t, "fewer requests upstream", r.produces.Load() < 4, true)
			} else {
				expect(t, "requests upstream", r.produces.Load(), 1)
			}
			r.questions.Store(0)
			expect(t, "answers to the repeats", send(), want)
			expect(t, "at most two questions", r.questions.Load() <= 2, true)
			expect(t, "log", r.values(t), "abcdef")
			expect(t, "batches that were left out", r.Stats().Duplicates.Load(), 6)
			expect(t, "batches that were written", r.Stats().Stamped.Load(), 4)
		}
	})
}

// Whatever waits gets the answers that it would get one after the other, and leaves the same log and counts.
func TestTogetherIsAsOneAfterTheOther(t *testing.T) {
	wherever(t, func(t *testing.T, store func(*Config)) {
		var saved int32
		for seed := range uint64(6) {
			reject := func(c *Config) { c.Keys.Rules[0].RejectConflicts = seed%3 == 0 }
			var results [2]string
			for way := range results {
				r := newStrictRig(t, 200, store, reject)
				c, pid := r.dial(t), int64(-1)
				if seed%2 == 1 {
					pid = c.producerID()
				}
				var got [][]answerOf
				all := randomRequests(rand.New(rand.NewPCG(seed, 0)), pid)
				for some := range slices.Chunk(all, []int{1, 15}[way]) {
					got = append(got, c.burst(some...)...)
				}
				s := r.Stats()
				results[way] = fmt.Sprintln(got, r.describeLog(t), s.Duplicates.Load(), s.Keyless.Load(), s.KeysRejected.Load(), s.Refused.Load())
				saved += r.produces.Load() * int32(1-2*way)
			}
			if results[0] != results[1] {
				same := 0
				for results[0][same] == results[1][same] {
					same++
				}
				t.Errorf("seed %d: after %d characters, together has %.80q, and one by one %.80q", seed, same, results[1][same:], results[0][same:])
			}
		}
		expect(t, "fewer requests have gone upstream", saved > 0, true)
	})
}

// randomRequests has repeats, conflicts, batches without ids, and a few that the broker refuses.
func randomRequests(rnd *rand.Rand, pid int64) (all []*kmsg.ProduceRequest) {
	var next [3]int32
	for n := range 45 {
		var some []testBatch
		for _, partition := range rnd.Perm(3)[:1+rnd.IntN(2)] {
			b := plain(int32(partition), "", recent+int64(rnd.IntN(1000)))
			for range 1 + rnd.IntN(3) {
				id, astray := rnd.IntN(n+20), rnd.IntN(40)/39
				b.ids = fmt.Sprintf("%s %d-%d", b.ids, partition+astray, id)
				b.values += string(rune('a' + (id+rnd.IntN(40)/39)%26 - astray*('a'-'A')))
			}
			switch kind := rnd.IntN(20); {
			case kind == 0:
				b.ids = ""
			case kind == 1 && partition == 2 && (pid < 0 || n > 35):
				b.ids, b.values = fmt.Sprint("with", n, " refused", n), "w!"
			}
			if pid >= 0 {
				b.pid, b.epoch, b.first = pid, 0, next[partition]
			}
			next[partition] += int32(len(b.values))
			some = append(some, b)
		}
		all = append(all, produceRequest(9, -1, some...))
	}
	return all
}

func (r *rig) describeLog(t *testing.T) (all []string) {
	count := int64(0)
	for _, n := range r.direct(t).ends(testPartitions) {
		count += n
	}
	for _, record := range r.readLog(t, int(count)) {
		all = append(all, fmt.Sprintf("%d@%03d:%s%s+%d", record.Partition, record.Offset, record.Value, record.Headers, record.Timestamp.UnixMilli()-recent))
	}
	slices.Sort(all)
	return all
}

func TestARefusedRecordFailsOnlyItsOwnBatch(t *testing.T) {
	wherever(t, func(t *testing.T, store func(*Config)) {
		r := newStrictRig(t, 1<<20, store)
		got := r.dial(t).burst(singles(1, -1, "a b c d! e f g")...)
		expect(t, "answers", slices.Concat(got...), []answerOf{{0, 0, 0}, {0, 0, 1}, {0, 0, 2}, {0, wire.InvalidRecord, -1}, {0, 0, 3}, {0, 0, 4}, {0, 0, 5}})
		expect(t, "log", r.values(t), "abcefg")

		r = newStrictRig(t, 1<<20, store)
		c := r.dial(t)
		c.burst(singles(0, -1, "a b a c! d e")...)
		c.mustBeClosed()
		expect(t, "log with acks=0", r.values(t), "abde")
	})
}

func TestTheLimitOfSizeIsLearnt(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t, 110, sharing(t, redis.Start(t)))
	c := r.dial(t)
	for _, words := range []string{"a b c d e f g h", "i j k l m n o p", "q r s t u v w x"} {
		r.tooLarge.Store(0)
		for _, got := range c.burst(singles(1, -1, words)...) {
			expect(t, "answer", got[0].code, 0)
		}
		expect(t, words+": a batch was too large", r.tooLarge.Load() > 0, words[0] == 'a')
	}
	expect(t, "log", r.values(t), "abcdefghijklmnopqrstuvwx")
}

// The same key waits for two partitions. Nobody gets an error for that.
func TestAKeyWaitsForTwoPartitions(t *testing.T) {
	wherever(t, func(t *testing.T, store func(*Config)) {
		r := newStrictRig(t, 1<<20, store)
		var all []*kmsg.ProduceRequest
		for i, word := range []string{"a", "b", "bc", "ad"} {
			all = append(all, produceRequest(9, 1, lettered(int32(i%2), word)))
		}
		for _, got := range r.dial(t).burst(all...) {
			expect(t, "answer", got[0].code, 0)
		}
		expect(t, "log ends", r.direct(t).ends(2), []int64{3, 1})
	})
}

// The answer to a joined batch is lost, or is an error after the append. Its parts come again, in any grouping.
func TestPartsOfAnUnansweredBatch(t *testing.T) {
	wherever(t, func(t *testing.T, store func(*Config)) {
		for _, size := range []int{1, 2, 4} {
			r, l := newLyingRig(t, func(_, answer []byte) ([]byte, bool) { return errorInstead(answer, wire.RequestTimedOut), false }, byHeader, store)
			c := r.dial(t)
			all := singles(-1, c.producerID(), "a bc d e")
			l.once()
			for _, got := range c.burst(all[:3]...) {
				expect(t, "first answer", got[0].code, wire.RequestTimedOut)
			}
			for some := range slices.Chunk(all, size) {
				for attempt := 0; slices.ContainsFunc(c.burst(some...), func(got []answerOf) bool { return got[0].code != 0 }); attempt++ {
					expect(t, "attempts end", attempt < 5, true)
				}
			}
			expect(t, "log", r.values(t), "abcde")
		}
	})
}

// With keys only in memory, a joined batch has its client's producer id. Another process must be able to find it.
func TestPartsOfABorrowedBatchAfterARestart(t *testing.T) {
	t.Parallel()
	for _, mayRead := range []bool{true, false} {
		r := newStrictRig(t, 1<<20)
		if !mayRead {
			r.broker.ControlKey(int16(kmsg.DescribeProducers), func(req kmsg.Request) (kmsg.Response, error, bool) {
				r.broker.KeepControl()
				resp := req.ResponseKind().(*kmsg.DescribeProducersResponse)
				resp.Topics = []kmsg.DescribeProducersResponseTopic{{Topic: testTopic, Partitions: []kmsg.DescribeProducersResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}}}
				return resp, nil, true
			})
		}
		c := r.dial(t)
		all := singles(-1, c.producerID(), "a bc d")
		c.burst(all...)
		expect(t, "joined", r.produces.Load() == 1, mayRead)
		c = newRigBefore(t, r.broker, r.broker.ListenAddrs(), byHeader).dial(t)
		for _, req := range all {
			for attempt := 0; c.produce(req)[0].code != 0; attempt++ {
				expect(t, "attempts end", attempt < 5, true)
			}
		}
		expect(t, "log", r.values(t), "abcd")
	}
}

func TestCompressedBatchesAreJoined(t *testing.T) {
	t.Parallel()
	for _, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		r, all := newStrictRig(t, 1<<20), singles(1, -1, "a bc d")
		compressor, _ := kgo.DefaultCompressor(codec)
		for _, req := range all {
			var b kmsg.RecordBatch
			b.ReadFrom(req.Topics[0].Partitions[0].Records)
			packed, used := compressor.Compress(new(bytes.Buffer), b.Records)
			b.Attributes = int16(used)
			req.Topics[0].Partitions[0].Records = batches.Encode(b, int(b.NumRecords), packed)
		}
		expect(t, "answers", slices.Concat(r.dial(t).burst(all...)...), []answerOf{{0, 0, 0}, {0, 0, 1}, {0, 0, 3}})
		expect(t, "requests upstream", r.produces.Load(), 1)
		expect(t, "log", r.values(t), "abcd")
	}
}

// With TLS, each request comes in a record of its own. Those that wait are joined all the same.
// Oncegate gives a record only a millisecond to be read, so a busy machine can split a backlog.
func TestRequestsWaitBehindTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, _, pair := writePair(t, dir, "gate")
	r := encrypted(t, dir, "", byHeader)
	c, err := r.dialTLS(t, trusting(pair))
	if err != nil {
		t.Fatal(err)
	}
	const letters = "a b c d e f g h i j k l m n o p q r s t u"
	all, release := singles(1, c.producerID(), letters), make(chan struct{})
	held := r.holdProduce(release)
	var ids []int32
	for _, req := range all {
		ids = append(ids, c.send(req))
		<-held
	}
	close(release)
	for i, id := range ids {
		expect(t, "answer", answersOf(c.receive(all[i], id)), []answerOf{{0, 0, int64(i)}})
	}
	expect(t, "log", r.values(t), strings.ReplaceAll(letters, " ", ""))
	if n := int(r.Stats().AcksRaised.Load()); n > len(all)/2 {
		t.Errorf("%d requests went upstream as %d", len(all), n)
	}
}

// A client with acks=0 would fall behind without end if batches without ids had to go alone.
func TestWithoutAcksBatchesWithoutIDsAreJoined(t *testing.T) {
	wherever(t, func(t *testing.T, store func(*Config)) {
		r := newStrictRig(t, 1<<20, store)
		c := r.dial(t)
		c.burst(singles(0, -1, "a X b X a Y c")...)
		c.caughtUp()
		expect(t, "log", r.values(t), "aXbXYc")
		expect(t, "requests upstream", r.produces.Load(), 1)
		expect(t, "records without an id", r.Stats().Keyless.Load(), 3)
	})
}

// After a refusal, the client's next connection would overtake what still waits on this one.
func TestWithoutAcksTheEndComesBehindTheBacklog(t *testing.T) {
	t.Parallel()
	r := newStrictRig(t, 1<<20)
	c := r.dial(t)
	var frames []byte
	for _, req := range singles(0, -1, "b! a") {
		frames = append(frames, tap.Prefixed(wire.AppendRequest(nil, 1, c.name, req))...)
	}
	c.conn.Write(frames[:len(frames)-1])
	r.logged(t, "the broker refused a batch with acks=0")
	release := make(chan struct{})
	held := r.holdProduce(release)
	c.conn.Write(frames[len(frames)-1:])
	<-held
	expect(t, "the client was told to stop", r.theSession(t).Client().Gone.Load(), false)
	close(release)
	c.mustBeClosed()
	expect(t, "log", r.values(t), "a")
}
