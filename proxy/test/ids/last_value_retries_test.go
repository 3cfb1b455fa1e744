package ids_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// history is what one producer sends for one record key.
type history struct {
	name     string
	key      string
	last     string // the value that is sent last; "" for a tombstone
	requests []*kmsg.ProduceRequest
}

// allHistories returns each row of three tombstones, values without an id and values with one, in each grouping into batches.
func allHistories(producerID func() int64) (all []history) {
	for _, grouping := range []string{"%s|%s|%s", "%s %s|%s", "%s|%s %s", "%s %s %s"} {
		for kinds := range 3 * 3 * 3 {
			h := history{key: fmt.Sprint("k", len(all))}
			var words []any
			for _, value := range []string{"a", "b", "c"} {
				row := h.key + "=" + value
				words = append(words, []string{h.key, row, row + "#" + row}[kinds%3])
				h.last = []string{"", value, value}[kinds%3]
				kinds /= 3
			}
			h.name = fmt.Sprintf(grouping, words...)
			id, next := producerID(), 0
			for batch := range strings.SplitSeq(h.name, "|") {
				req := rows(batch)
				if id >= 0 {
					wire.StampBatch(req.Topics[0].Partitions[0].Records, id, 0, int32(next))
				}
				next += len(strings.Fields(batch))
				h.requests = append(h.requests, req)
			}
			all = append(all, h)
		}
	}
	return all
}

// retryCase says what happens between the first attempts of some histories and their retries. The batches of a first attempt
// are joined, and their client gets an error that leaves them in doubt. The topic is compacted.
type retryCase struct {
	place      string // of the ids
	idempotent bool
	lost       bool // the first attempts are not stored
	killed     bool // the retries reach the next process
	rival      bool // another producer writes a value without an id for each record key; otherwise compaction runs
	atOnce     bool // the retries are joined, too
	scattered  bool // each retry of a history reaches another process
}

// The retry of an earlier record is stored again, since compaction has removed it, or an old record lies after it. The
// producer's later retries for that record key must follow it.
func TestRetryAfterAKillKeepsLastValues(t *testing.T) {
	t.Parallel()
	for _, place := range []string{"journal", "shared"} {
		for _, rival := range []bool{false, true} {
			c := retryCase{place: place, idempotent: true, killed: true, rival: rival}
			t.Run(fmt.Sprintf("%+v", c), c.run)
		}
	}
}

func TestKillsBetweenRetriesKeepLastValues_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	for _, place := range []string{"journal", "shared"} {
		for _, rival := range []bool{false, true} {
			c := retryCase{place: place, idempotent: true, killed: true, rival: rival, scattered: true}
			t.Run(fmt.Sprintf("%+v", c), c.run)
		}
	}
}

// The retry of "delete k, k=b" is stored behind k=c, and compaction has removed its first attempt. So the topic shows k=b only once,
// as if it were a new value. A process that reads it there must still store the retry of k=c.
func TestReadingTakesNoRetryForANewValue(t *testing.T) {
	t.Parallel()
	store := storeThatOutlivesKills(t, "journal")
	r, liar := NewLyingRig(t, WithCode(InDoubt), ByHeader, store)
	compactTopic(t, r)
	direct := r.Direct(t)
	id, first, second := direct.ProducerID(), rows("k k=b#b"), rows("k=c#c")
	wire.StampBatch(first.Topics[0].Partitions[0].Records, id, 0, 0)
	wire.StampBatch(second.Topics[0].Partitions[0].Records, id, 0, 2)
	r.FailNext(liar, InDoubt, true)
	Expect(t, "the first attempt", r.Dial(t).Burst(first, second)[0][0].Code, InDoubt)
	direct.Produce(rows("end=1")) // the last batch is never compacted
	r.Broker.Compact()

	for _, retry := range []*kmsg.ProduceRequest{first, second} {
		r = NewRigBefore(t, r.Broker, r.Broker.ListenAddrs(), ByHeader, store)
		awaitWhole(t, r)
		Expect(t, "the error for a retry", r.Dial(t).Produce(retry)[0].Code, 0)
	}
	all := direct.Records()
	Expect(t, "the last value", string(all[len(all)-1].Value), "c")
}

func TestEveryRetryKeepsLastValues_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	for _, place := range []string{"memory", "journal", "shared"} {
		for bits := range 1 << 5 {
			has := func(bit int) bool { return bits>>bit&1 == 1 }
			c := retryCase{place: place, idempotent: has(0), lost: has(1), killed: has(2), rival: has(3), atOnce: has(4)}
			t.Run(fmt.Sprintf("%+v", c), c.run)
		}
	}
}

func (c retryCase) run(t *testing.T) {
	t.Parallel()
	store := storeThatOutlivesKills(t, c.place)
	r, liar := NewLyingRig(t, WithCode(InDoubt), ByHeader, store)
	compactTopic(t, r)

	direct, producerID := r.Direct(t), func() int64 { return -1 }
	if c.idempotent {
		producerID = direct.ProducerID
	}
	all := allHistories(producerID)
	for _, h := range all {
		r.FailNext(liar, InDoubt, !c.lost)
		Expect(t, h.name, r.Dial(t).Burst(h.requests...)[0][0].Code, InDoubt)
		r.ForgetChains() // otherwise the next history would finish this one
	}
	if c.killed {
		r = NewRigBefore(t, r.Broker, r.Broker.ListenAddrs(), ByHeader, store)
	}
	if c.rival {
		rival := r.DialAs(t, r.BrokerAddr, "rival")
		for _, h := range all {
			Expect(t, "the rival's error", rival.Produce(rows(h.key + "=x"))[0].Code, 0)
		}
	} else if !c.lost {
		direct.Produce(rows("end=1")) // the last batch is never compacted
		r.Broker.Compact()
		Expect(t, "records after compaction", len(direct.Records()), len(all)+1)
	}
	if c.scattered {
		for range 2 {
			c.retryOldest(t, r, all)
			r = NewRigBefore(t, r.Broker, r.Broker.ListenAddrs(), ByHeader, store)
		}
	}
	for _, h := range all {
		c.retry(t, r.Dial(t), h)
	}

	last := make(map[string]string)
	for _, record := range direct.Records() {
		last[string(record.Key)] = string(record.Value)
	}
	for _, h := range all {
		if c.lost || last[h.key] != "x" { // the rival's value is newer than a stored first attempt
			Expect(t, "the last value of "+h.name, last[h.key], h.last)
		}
	}
}

// retryOldest retries the oldest request of each history that has several, and removes it.
func (c retryCase) retryOldest(t *testing.T, r *Rig, all []history) {
	for i, h := range all {
		if len(h.requests) > 1 {
			h.requests, all[i].requests = h.requests[:1], h.requests[1:]
			c.retry(t, r.Dial(t), h)
		}
	}
}

func (c retryCase) retry(t *testing.T, client *Client, h history) {
	size := 1
	if c.atOnce {
		size = len(h.requests)
	}
	for requests := range slices.Chunk(h.requests, size) {
		for _, answers := range client.Burst(requests...) {
			Expect(t, "the error for a retry of "+h.name, answers[0].Code, 0)
		}
	}
}

// storeThatOutlivesKills returns a change with which each proxy has what the one before it would leave at a kill.
func storeThatOutlivesKills(t *testing.T, place string) func(*proxy.Config) {
	switch place {
	case "shared":
		return Sharing(t, redis.Start(t))
	case "journal":
		dir := t.TempDir()
		return func(c *proxy.Config) {
			left := os.DirFS(dir)
			dir = t.TempDir()
			Expect(t, "copying STATE_DIR", os.CopyFS(dir, left), nil)
			c.IDs.Journal.Dir, c.IDs.Journal.Log = dir, zap.NewNop()
		}
	}
	return func(*proxy.Config) {}
}
