package ids_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// aheadBy returns messages with these ids from a producer whose clock is ahead.
func aheadBy(d time.Duration, ids string) Batch {
	b := WithIDs(0, ids)
	b.Timestamp = time.Now().Add(d).UnixMilli()
	return b
}

// When the ids are read, their timestamps lie in the window. The time of their write does not.
func TestAClockThatWasAheadMakesNoWindowLonger(t *testing.T) {
	t.Parallel()
	const window = 2 * time.Second
	short := func(c *proxy.Config) { c.IDs.Window = window }
	before := NewRig(t, ByHeader, short)
	stored(t, before, aheadBy(window, "a b c"))
	time.Sleep(window + 50*time.Millisecond)
	r := podOn(t, before.Broker, ByHeader, short)
	Expect(t, "after the window", stored(t, r, aheadBy(0, "a b c")), 3)
}

func TestIDsFromAClockThatIsAheadAreReadBack(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		before, sent := NewRig(t, ByHeader), aheadBy(30*time.Minute, "a b c")
		sent.Older = 7
		stored(t, before, sent)
		var times []int64
		for _, record := range before.ReadLog(t, 3) {
			times = append(times, sent.Timestamp-record.Timestamp.UnixMilli())
		}
		Expect(t, "how much older the stored messages are", times, []int64{0, 7, 7})
		Expect(t, "repeats", stored(t, podOn(t, before.Broker, ByHeader, store, filling), sent), 0)
	})
}

// twoDaysAgo is the time of an event.
const twoDaysAgo = -48 * time.Hour

func TestIDsWithOldTimestampsAreReadBack(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		before := NewRig(t, ByHeader)
		stored(t, before, aheadBy(twoDaysAgo, "a b"))
		stored(t, before, aheadBy(twoDaysAgo, "c"))
		Expect(t, "the message keeps its time", time.Since(before.ReadLog(t, 1)[0].Timestamp) > -twoDaysAgo, true)
		Expect(t, "repeats", stored(t, podOn(t, before.Broker, ByHeader, store, filling), aheadBy(twoDaysAgo, "a b c")), 0)
	})
}

// Without their own date, they would look like the history before the window, and the search for its start would end among them.
func TestMessagesWithoutAnIDHideNoDatedOnes(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		before, withoutIDs := NewRig(t, ByHeader), aheadBy(twoDaysAgo, strings.Repeat("- ", 1000))
		for range 20 {
			Expect(t, "the history", before.Direct(t).Produce(ProduceRequest(9, -1, withoutIDs))[0].Code, 0)
		}
		stored(t, before, aheadBy(twoDaysAgo, "a b c"))
		for range 20 {
			Expect(t, "messages without an id", stored(t, before, withoutIDs), 1000)
		}
		Expect(t, "repeats", stored(t, podOn(t, before.Broker, ByHeader, store, filling), aheadBy(twoDaysAgo, "a b c")), 0)
	})
}

func TestADateMakesNoMessageWithoutAnIDNeedTheStore(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	r := NewRig(t, Sharing(t, server), impatient)
	stored(t, r, aheadBy(twoDaysAgo, "a"))
	server.Kill()
	Expect(t, "a message with an id", r.Dial(t).Produce(ProduceRequest(9, 1, aheadBy(twoDaysAgo, "b")))[0].Code, wire.RequestTimedOut)
	Expect(t, "messages without one", stored(t, r, aheadBy(twoDaysAgo, "- -")), 2)
}

func TestARetryWithoutIDsIsStoredOnceWithItsDate(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r, sent := NewRig(t, ByHeader, store), aheadBy(twoDaysAgo, "- -")
		r.TimeOut(t, r.Dial(t), sent)
		Expect(t, "the retry", r.Insist(t, sent).Code, 0)
		Expect(t, "the log's end", r.Direct(t).End(0), 2)
		Expect(t, "equal messages", stored(t, r, sent), 2)
	})
}

// A message that goes past Oncegate gets no date.
func TestAnUndatedBatchHidesNoDatedOne(t *testing.T) {
	t.Parallel()
	before := NewRig(t, ByHeader)
	stored(t, before, aheadBy(twoDaysAgo, "a b c"))
	Expect(t, "a write past Oncegate", before.Direct(t).Produce(ProduceRequest(9, -1, aheadBy(twoDaysAgo, "d")))[0].Code, 0)
	Expect(t, "repeats", stored(t, podOn(t, before.Broker, ByHeader), aheadBy(twoDaysAgo, "a b c")), 0)
}

func TestOldTimestampsMakeNoWindowLonger(t *testing.T) {
	t.Parallel()
	const window = 3 * time.Second
	short := func(c *proxy.Config) { c.IDs.Window = window }
	before := NewRig(t, ByHeader, short)
	for _, ids := range []string{"a b", "c", "d e f"} {
		stored(t, before, aheadBy(twoDaysAgo, ids))
	}
	time.Sleep(window + 50*time.Millisecond)
	for _, ids := range []string{"g h", "i", "j", "k l m", "n"} {
		stored(t, before, aheadBy(twoDaysAgo, ids))
	}
	stored(t, before, aheadBy(0, "o"))
	r := podOn(t, before.Broker, ByHeader, short)
	Expect(t, "repeats within the window", stored(t, r, aheadBy(twoDaysAgo, "g h i j k l m n o")), 0)
	Expect(t, "after the window", stored(t, r, aheadBy(twoDaysAgo, "a b c d e f")), 6)
}

func TestADateCostsNoBatchThatFits(t *testing.T) {
	t.Parallel()
	sent := aheadBy(30*time.Minute, "a b c")
	r := NewStrictRig(t, len(sent.Encode()))
	Expect(t, "new messages", stored(t, r.Rig, sent), 3)
	Expect(t, "batches that were too large", r.TooLarge.Load(), 1)
	Expect(t, "repeats", stored(t, r.Rig, sent), 0)
	Expect(t, "the next message", stored(t, r.Rig, aheadBy(0, "d")), 1)
}

// A broker drops the date if it has to compress the batch anew.
func TestADatedBatchHasItsTopicsCodec(t *testing.T) {
	t.Parallel()
	r := podOn(t, fake.Start(t), ByHeader)
	_, err := kadm.NewClient(r.Client(t)).CreateTopic(t.Context(), Partitions, 1, map[string]*string{"compression.type": new("lz4")}, Topic)
	Expect(t, "creating the topic", err, nil)
	stored(t, r, aheadBy(0, "a"))
	stored(t, r, aheadBy(time.Minute, "b"))
	log := r.ReadLog(t, 2)
	Expect(t, "the codecs", []uint8{log[0].Attrs.CompressionType(), log[1].Attrs.CompressionType()}, []uint8{0, uint8(kgo.CodecLz4)})
}
