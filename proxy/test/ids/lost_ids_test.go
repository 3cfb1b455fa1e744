package ids_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// Writes wait for ids that were lost, and not for those that a working rule has never known.

func stateIn(dir string) func(*proxy.Config) {
	return func(c *proxy.Config) { c.IDs.Journal.Dir, c.IDs.Journal.Log = dir, zap.NewNop() }
}

// holdFetches lets no Fetch be answered until release is closed.
func holdFetches(broker *kfake.Cluster, release <-chan struct{}) {
	broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.Hold(broker, release)
		return nil, nil, false
	})
}

func codeOf(t *testing.T, r *Rig, b Batch) int16 {
	t.Helper()
	return r.Dial(t).Produce(ProduceRequest(9, 1, b))[0].Code
}

// The rule has worked without reading, and then reads for the first time. The control has lost its ids in between.
func TestAnUpgradeFailsNoWrite(t *testing.T) {
	t.Parallel()
	for _, where := range []string{"a store", "STATE_DIR"} {
		for _, isLost := range []bool{false, true} {
			t.Run(fmt.Sprint(where, ", lost: ", isLost), func(t *testing.T) {
				t.Parallel()
				broker, server, dir := NewBroker(t), redis.Start(t), t.TempDir()
				start := func(more ...func(*proxy.Config)) *Rig {
					if where == "a store" {
						return podOn(t, broker, append([]func(*proxy.Config){Sharing(t, server)}, more...)...)
					}
					return podOn(t, broker, append([]func(*proxy.Config){ByHeader, stateIn(dir)}, more...)...)
				}
				old := start(NotFilling)
				old.WatchEarlierIDs()
				stored(t, old, manyIDs(0, 3))
				if where == "a store" {
					Eventually(t, "the store knows of the rule", func() bool { return len(server.Keys(t, "oncegate:checked:*")) == 1 })
				}
				old.Shutdown(t.Context())
				hourAgo := fmt.Sprint(time.Now().Add(-time.Hour).UnixMilli())
				for _, name := range append(server.Keys(t, "oncegate:checked:*"), "oncegate:since") {
					_, rest, _ := strings.Cut(server.Get(name), " ")
					server.Do(t, "set", name, strings.TrimSpace(hourAgo+" "+rest))
				}
				if isLost {
					server.Do(t, "flushall")
					dir = t.TempDir()
				}
				release := make(chan struct{})
				defer close(release)
				holdFetches(broker, release)
				r := start(filling, func(c *proxy.Config) { c.GiveUp = 5 * time.Second })
				want := map[bool]int16{true: wire.RequestTimedOut}[isLost]
				Expect(t, "three repeats, and a new id", codeOf(t, r, manyIDs(0, 4)), want)
				_, isAwaited := r.AwaitedTopic()
				Expect(t, "a new pod waits", isAwaited, isLost)
				Expect(t, "log end", r.Direct(t).End(0), map[bool]int64{false: 4, true: 3}[isLost])
			})
		}
	}
}

func TestANewRuleFailsNoWrite(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, store, Ruled(idtable.Rule{Topics: "other", Parts: "header:id"}))
		stored(t, r, manyIDs(0, 3))
		Eventually(t, "the topics are listed", func() bool { _, isAwaited := r.AwaitedTopic(); return !isAwaited })
		release := make(chan struct{})
		holdFetches(r.Broker, release)
		var c proxy.Config
		ByHeader(&c)
		r.SetRules(c.IDs.Rules)
		Expect(t, "a new id", stored(t, r, messages(0, "", "new")), 1)
		close(release)
		awaitWhole(t, r)
		Expect(t, "earlier ids", stored(t, r, manyIDs(0, 3)), 0)
	})
}

// Kubernetes restarts a sidecar that takes long to get ready.
func TestAReadingGoesOnAfterARestart(t *testing.T) {
	t.Parallel()
	past, dir := NewRig(t), t.TempDir()
	earlier := manyIDs(0, 2500)
	earlier.Timestamp -= time.Minute.Milliseconds()
	stored(t, past, earlier)
	stored(t, past, messages(1, "", "x"))
	var hasLeader atomic.Bool // the second partition
	var fetches atomic.Int64  // of the first
	past.Broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		past.Broker.KeepControl()
		asked := req.(*kmsg.FetchRequest).Topics[0].Partitions[0]
		if asked.Partition == 0 {
			fetches.Add(1)
		}
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		refusal := kmsg.FetchResponseTopicPartition{Partition: 1, ErrorCode: wire.LeaderNotAvailable}
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: Topic, Partitions: []kmsg.FetchResponseTopicPartition{refusal}}}
		return resp, nil, asked.Partition == 1 && !hasLeader.Load()
	})
	first := podOn(t, past.Broker, ByHeader, stateIn(dir))
	first.Logged(t, notice.RebuildDelayed.Text)
	Eventually(t, "the bookmarks are saved", func() bool {
		for _, b := range journal.LoadBookmarks(dir) {
			return len(b.Offsets) > 0 && b.Offsets[0] == 2500
		}
		return false
	})
	first.Shutdown(t.Context())
	fetches.Store(0)

	r := podOn(t, past.Broker, ByHeader, stateIn(dir), soonGivingUp)
	Expect(t, "while ids are missing", codeOf(t, r, messages(0, "", "x")), wire.RequestTimedOut)
	hasLeader.Store(true)
	awaitWhole(t, r)
	Expect(t, "reads of the first partition", fetches.Load(), 0)
	Expect(t, "repeats", stored(t, r, manyIDs(0, 2500))+stored(t, r, messages(0, "", "x")), 0)
}

func TestATopicWithoutIDsIsReadOnlyOnce(t *testing.T) {
	t.Parallel()
	past, dir := NewRig(t), t.TempDir()
	stored(t, past, Plain(0, "abc", Recent))
	first := podOn(t, past.Broker, ByHeader, stateIn(dir))
	Eventually(t, "the journal begins", func() bool { files, _ := filepath.Glob(filepath.Join(dir, "*.journal")); return len(files) > 0 })
	awaitWhole(t, first)
	first.Shutdown(t.Context())
	fetches := countFetches(past.Broker)
	awaitWhole(t, podOn(t, past.Broker, ByHeader, stateIn(dir)))
	Expect(t, "reads", fetches.Load(), 0)
}

// One of its partitions has no ids before, and the other gets a write of its own behind the unread messages.
func TestARestartMissesNothingThatOthersHaveWritten(t *testing.T) {
	t.Parallel()
	past, dir := NewRig(t), t.TempDir()
	start := func() *Rig { return podOn(t, past.Broker, ByHeader, stateIn(dir)) }
	first := start()
	awaitWhole(t, first)
	Eventually(t, "the bookmarks are saved", func() bool { return len(journal.LoadBookmarks(dir)) > 0 })
	stored(t, past, messages(0, "", "a"))
	stored(t, first, messages(0, "", "own"))
	first.Shutdown(t.Context())
	stored(t, past, messages(1, "", "b own"))
	r := start()
	r.Logged(t, notice.StoredTwice.Text)
	Eventually(t, "all is read", func() bool { return r.IDStats().Stored >= 4 })
	Expect(t, "repeats", stored(t, r, messages(2, "", "a b own")), 0)
}

// The topic leaves a rule with a wrong id, for one that is whole thanks to its other topics.
func TestATopicThatJoinsAWholeRuleIsRead(t *testing.T) {
	t.Parallel()
	right := idtable.Rule{Topics: "*", By: records.ByParts, Parts: "header:id"}
	r := NewRig(t, Ruled(idtable.Rule{Parts: "header:wrong"}, right))
	stored(t, r, manyIDs(0, 3))
	Eventually(t, "the second rule is whole", func() bool { rule := r.RuleStates()[1]; return rule.Whole == rule.Window })
	r.SetRules([]idtable.Rule{right})
	Expect(t, "repeats", stored(t, r, manyIDs(0, 3)), 0)
}

func TestAShorterWindowKeepsTheBookmarks(t *testing.T) {
	t.Parallel()
	past, dir := NewRig(t), t.TempDir()
	first := podOn(t, past.Broker, ByHeader, stateIn(dir))
	stored(t, first, messages(0, "", "own"))
	awaitWhole(t, first)
	Eventually(t, "the bookmarks are saved", func() bool { return len(journal.LoadBookmarks(dir)) > 0 })
	first.Shutdown(t.Context())
	stored(t, past, manyIDs(0, 3))
	r := podOn(t, past.Broker, ByHeader, stateIn(dir), func(c *proxy.Config) { c.IDs.Window /= 2 })
	Expect(t, "repeats", stored(t, r, manyIDs(0, 3)), 0)
}

// A release that does not fill has run in between, so the bookmarks are far behind. In the control, the store has gone back to them.
func TestBookmarksThatAreOnlyBehindFailNoWrite(t *testing.T) {
	t.Parallel()
	for isLost, want := range map[bool]int16{false: 0, true: wire.RequestTimedOut} {
		past, server := NewRig(t), redis.Start(t)
		first := podOn(t, past.Broker, Sharing(t, server))
		awaitWhole(t, first)
		first.Shutdown(t.Context())
		between := past
		if !isLost {
			between = podOn(t, past.Broker, Sharing(t, server), NotFilling)
		}
		meanwhile := manyIDs(0, 11_000)
		meanwhile.Timestamp = time.Now().UnixMilli()
		stored(t, between, meanwhile)
		between.Shutdown(t.Context())
		release := make(chan struct{})
		var fetches atomic.Int32
		past.Broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			if fetches.Add(1) > 2 { // after the samples
				fake.Hold(past.Broker, release)
			}
			return nil, nil, false
		})
		r := podOn(t, past.Broker, Sharing(t, server), func(c *proxy.Config) { c.GiveUp = 5 * time.Second })
		Expect(t, "a new id", codeOf(t, r, messages(1, "", "new")), want)
		close(release)
	}
}

// The first reading writes entries again, since they may have a shorter window. That must not shorten one.
func TestAFirstReadingShortensNoWindow(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	first, b := NewRig(t, Sharing(t, server), NotFilling), manyIDs(0, 1)
	b.Timestamp -= (45 * time.Minute).Milliseconds()
	stored(t, first, b)
	first.Shutdown(t.Context())
	awaitWhole(t, podOn(t, first.Broker, Sharing(t, server)))
	name := server.Keys(t, "oncegate:"+strings.Repeat("?", 16))[0]
	Expect(t, "its life", server.TTL(t, name).Round(10*time.Minute), time.Hour)
}

// STATE_DIR takes no ids for a while, so it has a hole after the next restart.
func TestIDsThatWereNotSavedAreReadAgain(t *testing.T) {
	t.Parallel()
	for isFilled, want := range map[bool]int64{true: 0, false: 1} {
		broker, dir := NewBroker(t), t.TempDir()
		start := func() *Rig {
			return podOn(t, broker, ByHeader, stateIn(dir), func(c *proxy.Config) { c.IDs.Rebuild = isFilled })
		}
		first := start()
		stored(t, first, messages(0, "", "a"))
		first.Shutdown(t.Context())
		files, _ := filepath.Glob(filepath.Join(dir, "0*"))
		last := files[len(files)-1]
		inTheWay := filepath.Join(dir, fmt.Sprintf("%08d%s.new", len(files)+1, filepath.Ext(last)))
		Expect(t, "error", os.Mkdir(inTheWay, 0o700), nil)
		second := start()
		stored(t, second, messages(0, "", "b"))
		Expect(t, "error", os.Remove(inTheWay), nil)
		stored(t, second, messages(0, "", "c"))
		second.Shutdown(t.Context())
		Expect(t, "repeats", stored(t, start(), messages(0, "", "a b c")), want)
	}
}

func TestIDsAreReadAgainAfterTheClockWasAhead(t *testing.T) {
	t.Parallel()
	for isFilled, want := range map[bool]int64{true: 0, false: 3} {
		r := NewRig(t, ByHeader, func(c *proxy.Config) { c.IDs.Rebuild = isFilled })
		stored(t, r, manyIDs(0, 3))
		r.IDs.Sweep(time.Now().Add(2*time.Hour), 0, 0)
		r.IDs.Sweep(time.Now(), 0, 0)
		Expect(t, "repeats", stored(t, r, manyIDs(0, 3)), want)
		if isFilled {
			awaitWhole(t, r)
		}
	}
}

func TestReadingLeavesRoomForWrites(t *testing.T) {
	t.Parallel()
	past := NewRig(t)
	stored(t, past, manyIDs(0, 25_000))
	r := podOn(t, past.Broker, ByHeader, func(c *proxy.Config) { c.IDs.Bytes, c.IDs.MostIDs = 65536, 20_000 })
	r.Logged(t, notice.NoMemoryForIDs.Text)
	Expect(t, "a new id", stored(t, r, messages(0, "", "new")), 1)
	Expect(t, "the ids that were read", stored(t, r, manyIDs(0, 10_000)), 0)
}
