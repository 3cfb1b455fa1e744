package ids_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tier"
)

var byAmount = idtable.Rule{Parts: "json:id", Compare: "json:amount", RejectConflicts: true}

const allRead = "all ids of a topic's window are known"

// onlyEntry waits for the store's only id to be settled. It returns its value, and how long it lives.
func onlyEntry(t *testing.T, server *redis.Server) (value string, life time.Duration) {
	t.Helper()
	Eventually(t, "the id is stored", func() bool {
		for _, name := range server.Keys(t, "oncegate:"+strings.Repeat("?", 16)) {
			value, life = server.Get(name), server.TTL(t, name)
		}
		return strings.HasPrefix(value, "S") || strings.HasPrefix(value, "T")
	})
	return value, life
}

// The enforced rule is on the roster only if it fills.
func TestFillingUnderObserveChangesNoEntryOfOthers(t *testing.T) {
	t.Parallel()
	for isFilled, end := range map[bool]string{true: notice.ObserverYields.Text, false: allRead} {
		server := redis.Start(t)
		first := NewRig(t, Sharing(t, server), Ruled(byAmount), func(c *proxy.Config) { c.IDs.Rebuild = isFilled })
		pay(first, t, "a11")
		before, _ := onlyEntry(t, server)
		trial := idtable.Rule{Parts: "json:id", Compare: "json:at", RejectConflicts: true, Window: week, Observe: true, Deliveries: "x-round"}
		podOn(t, first.Broker, Sharing(t, server), Ruled(trial)).Logged(t, end)
		if after, life := onlyEntry(t, server); after != before || life > time.Hour {
			t.Errorf("the entry %q has become %q for %v", before, after, life)
		}
		trial.Observe = false
		r := podOn(t, first.Broker, Sharing(t, server), Ruled(trial))
		Expect(t, "once it is enforced", []int16{pay(r, t, "a21"), pay(r, t, "a12")}, []int16{0, wire.InvalidRecord})
	}
}

func TestFillingMendsWhatAShorterWindowHasWritten_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	server := redis.Start(t)
	r := NewRig(t, Sharing(t, server), Ruled(byAmount), func(c *proxy.Config) { c.IDs.Rules[0].Window = week })
	pay(r, t, "a11")
	own, _ := onlyEntry(t, server)
	shorter := podOn(t, r.Broker, Sharing(t, server), Ruled(idtable.Rule{Parts: "json:id"}))
	awaitWhole(t, shorter)
	r.Logged(t, notice.EntriesOfOthers.Text)
	if value, life := onlyEntry(t, server); value != own || life < week/2 {
		t.Errorf("beside the shorter window, the entry is %q for %v", value, life)
	}
	pay(shorter, t, "b11")
	shorter.Shutdown(t.Context())
	r.Logged(t, "no longer holds")
	for _, name := range server.Keys(t, "oncegate:"+strings.Repeat("?", 16)) {
		Expect(t, "an entry has the longer window", server.TTL(t, name) > week/2, true)
	}
	Expect(t, "conflicts", []int16{pay(r, t, "a21"), pay(r, t, "b21")}, []int16{wire.InvalidRecord, wire.InvalidRecord})
}

// The process has its own copy of the entry, with the earlier digests.
func TestFillingAfterAChangeOfCompareWithoutARestart(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	r := NewRig(t, Sharing(t, server), Ruled(idtable.Rule{Parts: "json:id"}))
	pay(r, t, "a11")
	rule := *r.RuleStates()[0].Rule
	rule.Compare, rule.RejectConflicts = byAmount.Compare, true
	r.SetRules([]idtable.Rule{rule})
	Expect(t, "a conflict", pay(r, t, "a21"), wire.InvalidRecord)
}

func TestFillingLetsNoCopyLengthenOrShortenAWindow(t *testing.T) {
	t.Parallel()
	before, server := NewRig(t), redis.Start(t)
	for _, age := range []time.Duration{30 * time.Minute, 50 * time.Minute} {
		stored(t, before, Plain(0, "a", time.Now().Add(-age).UnixMilli()))
	}
	awaitWhole(t, podOn(t, before.Broker, Sharing(t, server), Ruled(idtable.Rule{By: records.ByParts, Parts: "content"})))
	_, life := onlyEntry(t, server)
	Expect(t, "its life", life.Round(10*time.Minute), 30*time.Minute)
}

func TestFillingReadsAgainWithTheRightRegistry(t *testing.T) {
	t.Parallel()
	empty := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error_code":40403,"message":"Schema not found"}`, http.StatusNotFound)
	}))
	t.Cleanup(empty.Close)
	before, server := NewRig(t), redis.Start(t)
	store := Sharing(t, server)
	payment := []byte("\x00\x00\x00\x00\x01\x02a")
	before.SendBatch(t, &kgo.Record{Value: payment})
	var last string // a bookmark says when its reading has begun
	for step, c := range []struct {
		registry *schemas
		reads    bool
	}{{&schemas{url: empty.URL}, true}, {&schemas{url: empty.URL}, false}, {newSchemas(t), true}, {newSchemas(t), false}} {
		r := podOn(t, before.Broker, store, c.registry.byAvro(t))
		awaitWhole(t, r)
		bookmark := server.Get(server.Keys(t, "oncegate:read:*:0")[0])
		Expect(t, fmt.Sprint("a new reading in step ", step), bookmark != last, c.reads)
		last = bookmark
		r.Shutdown(t.Context())
	}
	podOn(t, before.Broker, store, newSchemas(t).byAvro(t)).SendBatch(t, &kgo.Record{Value: payment})
	Expect(t, "records", before.Direct(t).End(0), 1)
}

func TestFillingCatchesUpInANearlyFullStore(t *testing.T) {
	t.Parallel()
	if redis.Chosen() == redis.Kvrocks {
		t.Skip("it has no maxmemory")
	}
	before, server := NewRig(t), redis.Start(t)
	first := podOn(t, before.Broker, Sharing(t, server))
	awaitWhole(t, first)
	first.Shutdown(t.Context())
	stored(t, before, manyIDs(0, 20))
	server.Do(t, "setrange", "ballast", 20<<20, "x")
	_, info, _ := strings.Cut(server.Do(t, "info", "memory"), "\nused_memory:")
	var used int
	if _, err := fmt.Sscan(info, &used); err != nil {
		t.Fatal(err)
	}
	server.Do(t, "config", "set", "maxmemory", used*100/85)
	Expect(t, "new records", stored(t, podOn(t, before.Broker, Sharing(t, server)), manyIDs(1, 20)), 0)
}
