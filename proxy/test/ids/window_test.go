package ids_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/redis"
)

const week = 7 * 24 * time.Hour

// The quiet topic has ids for a week. The busy one has Config.Window, an hour.
var (
	quietRule = idtable.Rule{Topics: "quiet", By: records.ByContent, Window: week}
	busyRule  = idtable.Rule{Topics: "busy", By: records.ByContent}
)

func copyOfState(t *testing.T, dir string) string {
	t.Helper()
	copied := t.TempDir()
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return copied
}

func twoTopics(t *testing.T) *kfake.Cluster {
	broker := fake.Start(t, kfake.SeedTopics(1, Topic, "quiet", "busy"))
	return broker
}

// stores sends letters to a topic, with the timestamp of some time ago. It returns how many more records the
// topic has then.
func stores(r *Rig, t *testing.T, topic, letters string, ago time.Duration) int64 {
	t.Helper()
	admin := kadm.NewClient(r.Client(t))
	end := func() int64 {
		ends, err := admin.ListEndOffsets(t.Context(), topic)
		Expect(t, "error", err, nil)
		return ends[topic][0].Offset
	}
	before, c := end(), r.Dial(t)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		req := ProduceRequest(9, -1, Plain(0, letters, time.Now().Add(-ago).UnixMilli()))
		req.Topics[0].Topic = topic
		if code := c.Produce(req)[0].Code; code == 0 {
			return end() - before
		} else if time.Now().After(deadline) {
			t.Fatalf("error %d", code)
		}
	}
}

// ruleStats describes each rule: its ids, those that were dropped, and its real window in hours.
func ruleStats(r *Rig) string {
	var all []string
	for _, s := range r.IDs.RuleStats() {
		all = append(all, fmt.Sprintf("%s %d-%d %dh", s.Rule.Topics, s.IDs, s.Dropped, int(s.Whole.Hours())))
	}
	return strings.Join(all, ", ")
}

// Each rule has its own window, and a busy one pushes out only its own ids. That holds through changes of
// the rules, and through kills.
func TestWindowOfEachRule(t *testing.T) {
	t.Parallel()
	broker, dir := twoTopics(t), t.TempDir()
	start := func() *Rig {
		dir = copyOfState(t, dir)
		return NewRigBefore(t, broker, broker.ListenAddrs(), NotFilling, Ruled(quietRule, busyRule), func(c *proxy.Config) {
			c.IDs.Bytes, c.IDs.Journal.Dir, c.IDs.Journal.Log = 10*ids.IDBytes, dir, zap.NewNop()
		})
	}
	r := start()
	Expect(t, "quiet", stores(r, t, "quiet", "ab", 0), 2)
	Expect(t, "busy", stores(r, t, "busy", "abcdefghijklmnopqrst", 0), 20)
	Expect(t, "rules", ruleStats(r), "quiet 2-0 0h, busy 8-12 0h")
	observed := idtable.Rule{Topics: Topic, By: records.ByContent, Observe: true}
	r.SetRules([]idtable.Rule{observed, busyRule})
	r.SetRules([]idtable.Rule{busyRule, {Topics: "q*", By: records.ByContent, Window: 2 * week}, observed})
	Expect(t, "other rules", ruleStats(r), "busy 8-12 0h, q* 2-0 0h, "+Topic+" 0-0 0h")
	for _, r := range []*Rig{r, start()} {
		Expect(t, "known keys", stores(r, t, "quiet", "ab", 0)+stores(r, t, "busy", "mt", 0), 0)
	}
	r = start()
	r.IDs.Sweep(time.Now().Add(2*time.Hour), 0, 0)
	Expect(t, "after two hours", []int64{stores(r, t, "quiet", "ab", 0), stores(r, t, "busy", "t", 0)}, []int64{0, 1})
	r.IDs.Sweep(time.Now().Add(week+time.Hour), 0, 0)
	Expect(t, "after a week", stores(r, t, "quiet", "ab", 0), 2)
}

// The rebuild reads each rule's window. The ids outlive a kill with their times.
func TestRebuildReadsTheWindowOfEachRule(t *testing.T) {
	t.Parallel()
	broker, dir := twoTopics(t), t.TempDir()
	plainly := NewRigBefore(t, broker, broker.ListenAddrs())
	for _, topic := range []string{"quiet", "busy"} {
		stores(plainly, t, topic, "o", 2*week)
		stores(plainly, t, topic, "d", 48*time.Hour)
		stores(plainly, t, topic, "n", time.Minute)
	}
	for _, rebuild := range []bool{true, false} {
		dir = copyOfState(t, dir)
		r := NewRigBefore(t, broker, broker.ListenAddrs(), Ruled(quietRule, busyRule), func(c *proxy.Config) {
			c.IDs.Rebuild, c.IDs.Journal.Dir, c.IDs.Journal.Log = rebuild, dir, zap.NewNop()
		})
		Expect(t, "within the windows", stores(r, t, "quiet", "dn", 0)+stores(r, t, "busy", "n", 0), 0)
		Eventually(t, "the rules know their windows", func() bool { return ruleStats(r) == "quiet 2-0 168h, busy 1-0 1h" })
		if !rebuild {
			Expect(t, "behind them", stores(r, t, "quiet", "o", 0)+stores(r, t, "busy", "od", 0), 3)
		}
	}
}

// In a shared store, an id lives for the window of its rule. Its value is that of earlier releases, unless
// the rule refuses conflicts. A refused batch leaves no id behind.
func TestWindowsInTheStore(t *testing.T) {
	t.Parallel()
	server, broker := redis.Start(t), twoTopics(t)
	r := NewRigBefore(t, broker, broker.ListenAddrs(), Sharing(t, server), NotFilling, Ruled(quietRule, busyRule, idtable.Rule{Parts: "json:id", Window: 24 * time.Hour, RejectConflicts: true}))
	stores(r, t, "quiet", "a", 0)
	stores(r, t, "busy", "a", 0)
	Expect(t, "exact", persist(r, t, Valued{Words: "a=1"}), 0)
	rejected(r.Dial(t), Valued{Words: "b=1 a=2"}, 9, "conflict")
	Expect(t, "rules", ruleStats(r), "quiet -1-0 0h, busy -1-0 0h, "+Topic+" -1-0 0h")
	held := func() map[string]int {
		all := make(map[string]int)
		for _, name := range server.Keys(t, "oncegate:"+strings.Repeat("?", 16)) {
			value := server.Get(name)
			all[fmt.Sprintf("%.1s of %d bytes for %vh", value, len(value), server.TTL(t, name).Round(time.Hour).Hours())]++
		}
		return all
	}
	want := map[string]int{"S of 15 bytes for 168h": 1, "S of 15 bytes for 1h": 1, "T of 21 bytes for 24h": 1}
	for deadline := time.Now().Add(time.Minute); fmt.Sprint(held()) != fmt.Sprint(want) && time.Now().Before(deadline); {
		time.Sleep(50 * time.Millisecond)
	}
	Expect(t, "the store", held(), want)
}
