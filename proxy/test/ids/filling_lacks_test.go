package ids_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// play changes the topic: n is a new record, o one with an old timestamp, d deletes all, and r sets a retention of half the window.
// It ignores w, which stands for a change of the rule's window.
func play(t *testing.T, r *Rig, history string) {
	t.Helper()
	admin := kadm.NewClient(r.Client(t))
	for _, step := range history {
		var err error
		switch step {
		case 'n':
			stored(t, r, Plain(0, "n", Recent))
		case 'o':
			stored(t, r, Plain(0, "o", Recent-2*time.Hour.Milliseconds()))
		case 'd':
			_, err = admin.DeleteRecords(t.Context(), kadm.Offsets{Topic: {0: {Topic: Topic, At: r.Direct(t).End(0)}}})
		case 'r':
			_, err = admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("1800000")}}, Topic)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestARuleSaysWhatFillingCannotReadBack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before, after string // the pod's start
		isWhole       bool
	}{
		"deleted":                          {"", "nd", false},
		"old timestamp":                    {"", "o", false},
		"and then another window":          {"", "ow", false},
		"old timestamp behind a new one":   {"no", "", false},
		"short retention":                  {"rnd", "", false},
		"empty":                            {"", "", true},
		"ordinary":                         {"o", "n", true},
		"only old ones are deleted":        {"od", "n", true},
		"all were old and are deleted":     {"o", "d", true},
		"short retention has deleted none": {"rn", "", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			past, server := NewRig(t), redis.Start(t)
			rule := idtable.Rule{Topics: Topic, By: records.ByContent}
			start := func(value string) *Rig {
				r := podOn(t, past.Broker, Sharing(t, server), Ruled(rule))
				r.Insist(t, Plain(1, value, Recent)) // a write waits for the reading
				return r
			}
			play(t, past, c.before)
			witness := start("first")
			play(t, past, c.after)
			if strings.Contains(c.after, "w") {
				rule.Window = 40 * time.Minute
				witness.SetRules([]idtable.Rule{rule})
			}
			server.Kill()
			server.Empty(t)
			server.Restart(t)
			witness.Insist(t, Plain(1, "second", Recent))
			for _, r := range []*Rig{witness, start("third")} {
				if c.isWhole {
					awaitWhole(t, r)
					continue
				}
				Eventually(t, "the reading has ended", func() bool { return !r.IDStats().Rebuilding })
				if rule, all := r.RuleStates()[0], r.IDStats(); max(rule.Whole, all.Whole) >= rule.Window {
					t.Fatalf("the rule claims %v, and the store %v", rule.Whole, all.Whole)
				}
				r.WatchEarlierIDs()
				r.Logged(t, notice.IDsNotReadBack.Text)
			}
		})
	}
}

func TestARuleThatIsTooShortToFillClaimsOnlyWhatItHasSeen(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	r := NewRig(t, Sharing(t, server), Ruled(idtable.Rule{By: records.ByContent, Window: 2 * time.Second}))
	r.WatchEarlierIDs()
	stored(t, r, Plain(0, "a", Recent))
	awaitWhole(t, r)
	server.Do(t, "flushall")
	Eventually(t, "the rule no longer claims its window", func() bool { rule := r.RuleStates()[0]; return rule.Whole < rule.Window })
	awaitWhole(t, r)
}

// The first write through Oncegate may be a repeat, so the notice must not wait for it.
func TestAPatternsTopicWarnsOfUnreadIDsBeforeItsFirstWrite(t *testing.T) {
	t.Parallel()
	past, old := NewRig(t), WithIDs(0, "b")
	old.Timestamp = time.Now().Add(-2 * time.Hour).UnixMilli()
	stored(t, past, WithIDs(0, "a"))
	stored(t, past, old)
	r := podOn(t, past.Broker, ByHeader, func(c *proxy.Config) { c.IDs.Rules[0].Topics = "ord*" })
	r.WatchEarlierIDs()
	r.Logged(t, notice.IDsNotReadBack.Text)
}
