package joining

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tap"
)

func TestWaitingRequestsShareTheirRoundTrips(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, idempotent := range []bool{false, true} {
			r := NewStrictRig(t, 1<<20, store)
			send := func() [][]Answer {
				c, pid := r.Dial(t), int64(-1)
				if idempotent {
					pid = c.ProducerID()
				}
				return c.Burst(Singles(-1, pid, "a bc d a ef")...)
			}
			want := [][]Answer{{{0, 0, 0}}, {{0, 0, 1}}, {{0, 0, 3}}, {{0, 0, 0}}, {{0, 0, 4}}}
			Expect(t, "answers", send(), want)
			Expect(t, "requests upstream", r.Produces.Load(), 1)
			r.Questions.Store(0)
			Expect(t, "answers to the repeats", send(), want)
			Expect(t, "at most two questions", r.Questions.Load() <= 2, true)
			Expect(t, "log", r.Values(t), "abcdef")
			Expect(t, "batches that were left out", r.Stats().Duplicates.Load(), 6)
			Expect(t, "batches that were written", r.Stats().Stamped.Load(), 4)
		}
	})
}

// Whatever waits gets the answers that it would get one after the other, and leaves the same log and counts.
func TestTogetherIsAsOneAfterTheOther(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		var saved int32
		for seed := range uint64(6) {
			reject := func(c *proxy.Config) {
				c.IDs.Rules[0].RejectConflicts, c.IDs.Rules[0].KeepsConflicts = seed%3 == 0, seed%3 == 1
			}
			var results [2]string
			for way := range results {
				r := NewStrictRig(t, []int{200, 2000}[seed/3], store, reject)
				c, pid := r.Dial(t), int64(-1)
				if seed%2 == 1 {
					pid = c.ProducerID()
				}
				var got [][]Answer
				all := randomRequests(rand.New(rand.NewPCG(seed, 0)), pid)
				for some := range slices.Chunk(all, []int{1, burst}[way]) {
					got = append(got, c.Burst(some...)...)
				}
				s := r.Stats()
				results[way] = fmt.Sprintln(got, describeLog(r.Rig, t), s.Duplicates.Load(), s.WithoutID.Load(), s.IDsRejected.Load(), s.Refused.Load())
				saved += r.Produces.Load() * int32(1-2*way)
			}
			if results[0] != results[1] {
				same := 0
				for results[0][same] == results[1][same] {
					same++
				}
				t.Errorf("seed %d: after %d characters, together has %.80q, and one by one %.80q", seed, same, results[1][same:], results[0][same:])
			}
		}
		Expect(t, "fewer requests have gone upstream", saved > 0, true)
	})
}

const burst = 15

// randomRequests has repeats, conflicts, batches without ids, and a few that the broker refuses. Partitions have no common
// order, so an id goes to another partition only if an earlier burst had it.
func randomRequests(rnd *rand.Rand, pid int64) (all []*kmsg.ProduceRequest) {
	var next [3]int32
	var sent, settled []string
	for n := range 45 {
		var some []Batch
		if n%burst == 0 {
			settled = slices.Clone(sent)
		}
		for _, partition := range rnd.Perm(3)[:1+rnd.IntN(2)] {
			b := Plain(int32(partition), "", Recent+int64(rnd.IntN(1000)))
			for range 1 + rnd.IntN(3) {
				number := rnd.IntN(n + 20)
				id := fmt.Sprintf("%d-%d", partition, number)
				if len(settled) > 0 && rnd.IntN(40) == 0 {
					id = settled[rnd.IntN(len(settled))]
				}
				b.IDs += " " + id
				b.Values += string(rune('a' + (number+rnd.IntN(40)/39)%26))
			}
			switch kind := rnd.IntN(20); {
			case kind == 0:
				b.IDs = ""
			case kind == 1 && partition == 2 && (pid < 0 || n > 35):
				b.IDs, b.Values = fmt.Sprint("with", n, " refused", n), "w!"
			default:
				sent = append(sent, strings.Fields(b.IDs)[0])
			}
			if pid >= 0 {
				b.PID, b.Epoch, b.First = pid, 0, next[partition]
			}
			next[partition] += int32(len(b.Values))
			some = append(some, b)
		}
		all = append(all, ProduceRequest(9, -1, some...))
	}
	return all
}

func describeLog(r *Rig, t *testing.T) (all []string) {
	count := int64(0)
	for _, n := range r.Direct(t).Ends(Partitions) {
		count += n
	}
	for _, record := range r.ReadLog(t, int(count)) {
		all = append(all, fmt.Sprintf("%d@%03d:%s%s+%d", record.Partition, record.Offset, record.Value, record.Headers, record.Timestamp.UnixMilli()-Recent))
	}
	slices.Sort(all)
	return all
}

func TestARefusedRecordFailsOnlyItsOwnBatch(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewStrictRig(t, 1<<20, store)
		got := r.Dial(t).Burst(Singles(1, -1, "a b c d! e f g")...)
		Expect(t, "answers", slices.Concat(got...), []Answer{{0, 0, 0}, {0, 0, 1}, {0, 0, 2}, {0, wire.InvalidRecord, -1}, {0, 0, 3}, {0, 0, 4}, {0, 0, 5}})
		Expect(t, "log", r.Values(t), "abcefg")

		r = NewStrictRig(t, 1<<20, store)
		c := r.Dial(t)
		c.Burst(Singles(0, -1, "a b a c! d e")...)
		c.MustBeClosed()
		c.Conn.Close()
		r.AwaitSessions(t, 0)
		Expect(t, "log with acks=0", r.Values(t), "abde")
	})
}

func TestTheLimitOfSizeIsLearnt(t *testing.T) {
	t.Parallel()
	r := NewStrictRig(t, 110, Sharing(t, redis.Start(t)))
	c := r.Dial(t)
	for _, words := range []string{"a b c d e f g h", "i j k l m n o p", "q r s t u v w x"} {
		r.TooLarge.Store(0)
		for _, got := range c.Burst(Singles(1, -1, words)...) {
			Expect(t, "answer", got[0].Code, 0)
		}
		Expect(t, words+": a batch was too large", r.TooLarge.Load() > 0, words[0] == 'a')
	}
	Expect(t, "log", r.Values(t), "abcdefghijklmnopqrstuvwx")
}

// The same id waits for two partitions. Nobody gets an error for that.
func TestAnIDWaitsForTwoPartitions(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewStrictRig(t, 1<<20, store, NotFilling) // after a wait for the filler, either partition could go first
		var all []*kmsg.ProduceRequest
		for i, word := range []string{"a", "b", "bc", "ad"} {
			all = append(all, ProduceRequest(9, 1, Lettered(int32(i%2), word)))
		}
		for _, got := range r.Dial(t).Burst(all...) {
			Expect(t, "answer", got[0].Code, 0)
		}
		Expect(t, "log ends", r.Direct(t).Ends(2), []int64{3, 1})
	})
}

// The answer to a joined batch is lost, or is an error after the append. Its parts come again, in any grouping.
func TestPartsOfAnUnansweredBatch(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, size := range []int{1, 2, 4} {
			r, l := NewLyingRig(t, func(_, answer []byte) ([]byte, bool) { return ErrorInstead(answer, InDoubt), false }, ByHeader, store)
			c := r.Dial(t)
			all := Singles(-1, c.ProducerID(), "a bc d e")
			l.Once()
			for _, got := range c.Burst(all[:3]...) {
				Expect(t, "first answer", got[0].Code, InDoubt)
			}
			for some := range slices.Chunk(all, size) {
				for attempt := 0; slices.ContainsFunc(c.Burst(some...), func(got []Answer) bool { return got[0].Code != 0 }); attempt++ {
					Expect(t, "attempts end", attempt < 5, true)
				}
			}
			Expect(t, "log", r.Values(t), "abcde")
		}
	})
}

// After a kill, the parts of a joined batch come back one by one.
func TestPartsOfAJoinedBatchAfterAKill(t *testing.T) {
	t.Parallel()
	r := NewStrictRig(t, 1<<20)
	c := r.Dial(t)
	all := Singles(-1, c.ProducerID(), "a bc d")
	c.Burst(all...)
	Expect(t, "requests upstream", r.Produces.Load(), 1)
	c = r.AfterKill(t, ByHeader).Dial(t)
	for _, req := range all {
		Expect(t, "a retry", c.Produce(req)[0].Code, 0)
	}
	Expect(t, "log", r.Values(t), "abcd")
}

func TestCompressedBatchesAreJoined(t *testing.T) {
	t.Parallel()
	for _, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		r, all := NewStrictRig(t, 1<<20), Singles(1, -1, "a bc d")
		compressor, _ := kgo.DefaultCompressor(codec)
		for _, req := range all {
			var b kmsg.RecordBatch
			b.ReadFrom(req.Topics[0].Partitions[0].Records)
			packed, used := compressor.Compress(new(bytes.Buffer), b.Records)
			b.Attributes = int16(used)
			req.Topics[0].Partitions[0].Records = batches.Encode(b, int(b.NumRecords), packed)
		}
		Expect(t, "answers", slices.Concat(r.Dial(t).Burst(all...)...), []Answer{{0, 0, 0}, {0, 0, 1}, {0, 0, 3}})
		Expect(t, "requests upstream", r.Produces.Load(), 1)
		Expect(t, "log", r.Values(t), "abcd")
	}
}

// With TLS, each request comes in a record of its own. Those that wait are joined all the same.
// Oncegate gives a record only a millisecond to be read, so a busy machine can split a backlog.
func TestRequestsWaitBehindTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, _, pair := WritePair(t, dir, "gate")
	r := Encrypted(t, dir, "", ByHeader)
	c, err := r.DialTLS(t, Trusting(pair))
	if err != nil {
		t.Fatal(err)
	}
	const letters = "a b c d e f g h i j k l m n o p q r s t u"
	all, release := Singles(1, c.ProducerID(), letters), make(chan struct{})
	held := r.HoldProduce(release)
	var ids []int32
	produces := r.CountProduces()
	for _, req := range all {
		ids = append(ids, c.Send(req))
		<-held
	}
	close(release)
	for i, id := range ids {
		Expect(t, "answer", AnswersOf(c.Receive(all[i], id)), []Answer{{0, 0, int64(i)}})
	}
	Expect(t, "log", r.Values(t), strings.ReplaceAll(letters, " ", ""))
	if n := produces(); n > len(all)/2 {
		t.Errorf("%d requests went upstream as %d", len(all), n)
	}
}

// A client with acks=0 would fall behind without end if batches without ids had to go alone.
func TestWithoutAcksBatchesWithoutIDsAreJoined(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewStrictRig(t, 1<<20, store)
		c := r.Dial(t)
		c.Burst(Singles(0, -1, "a X b X a Y c")...)
		c.CaughtUp()
		Expect(t, "log", r.Values(t), "aXbXYc")
		Expect(t, "requests upstream", r.Produces.Load(), 1)
		Expect(t, "records without an id", r.Stats().WithoutID.Load(), 3)
	})
}

// After a refusal, the connection is closed. The client's next one must not overtake what still waits there.
func TestWithoutAcksTheBacklogComesFirst(t *testing.T) {
	t.Parallel()
	r, release := NewStrictRig(t, 1<<20), make(chan struct{})
	c := r.Dial(t)
	var frames []byte
	for _, req := range Singles(0, -1, "b! a") {
		frames = append(frames, tap.Prefixed(wire.AppendRequest(nil, 1, c.Name, req))...)
	}
	c.Conn.Write(frames[:len(frames)-1])
	r.Logged(t, "messages with acks=0 were not stored")
	held := r.HoldProduce(release)
	c.Conn.Write(frames[len(frames)-1:])
	<-held
	c.MustBeClosed()
	c.Conn.Close()
	next := r.Dial(t)
	next.Send(Singles(0, -1, "z")[0])
	Eventually(t, "the next batch has come", func() bool { return r.Stats().Connections.Load() == 2 })
	close(release)
	// The batch may have moved to the first connection, so no response on the next one shows that it is stored.
	Eventually(t, "both are stored", func() bool { return len(r.Values(t)) == 2 })
	Expect(t, "log", r.Values(t), "az")
}
