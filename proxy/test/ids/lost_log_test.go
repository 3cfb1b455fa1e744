package ids_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// Kafka has lost messages whose ids are still known. Their replay is skipped, so it must be kept, also by a rule that keeps
// only conflicts.
func TestAReplayIsKeptAfterALogWentBack(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for name, refusal := range map[string]int16{"kept": 0, "without the right to keep it": wire.TopicAuthorizationFailed} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				broker := NewBroker(t)
				// Filling reads these, so its bookmark is at the end.
				writer := podOn(t, broker)
				pay(writer, t, "a11 b11")
				r := lettersRig{Rig: podOn(t, broker, store, filling, Ruled(idtable.Rule{Parts: "json:id", KeepsConflicts: true})), t: t, dead: ownTopic}
				created := watchCreations(broker, refusal)
				awaitWhole(t, r.Rig)
				Expect(t, "the control: a repeat", pay(r.Rig, t, "b11"), 0)
				Expect(t, "it is kept", created.asked.Load() != nil, false)

				broker.ControlKey(int16(kmsg.ListOffsets), func(raw kmsg.Request) (kmsg.Response, error, bool) {
					broker.KeepControl()
					req, resp := raw.(*kmsg.ListOffsetsRequest), raw.ResponseKind().(*kmsg.ListOffsetsResponse)
					if len(req.Topics) != 1 || req.Topics[0].Topic != Topic {
						return nil, nil, false
					}
					resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: Topic}}
					for _, p := range req.Topics[0].Partitions { // each log is empty
						resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition})
					}
					return resp, nil, true
				})
				r.Logged(t, notice.LogIsShorter.Text)
				Expect(t, "the replay", pay(r.Rig, t, "a11 b11 c11 c11"), 0)
				if refusal != 0 {
					Expect(t, "a conflict", pay(r.Rig, t, "a11 b21"), wire.InvalidRecord)
					return
				}
				if created.asked.Load() == nil {
					t.Fatal("nothing is kept")
				}
				Expect(t, "letters, and the conflicts among them", []any{len(r.entries(ownTopic)), r.flaggedAmounts()}, []any{2, ""})
			})
		}
	})
}

// New records have filled the log up again, so only a repeat's missing original shows the loss. The next process knows of it, too.
func TestALossIsRememberedAfterARestart(t *testing.T) {
	t.Parallel()
	for _, where := range []string{"a store", "STATE_DIR"} {
		t.Run(where, func(t *testing.T) {
			t.Parallel()
			broker, dir := NewBroker(t), t.TempDir()
			state, isSaved := stateIn(dir), func() bool {
				return slices.ContainsFunc(slices.Collect(maps.Values(journal.LoadBookmarks(dir))), func(b journal.Bookmarks) bool { return b.WentBackAt > 0 })
			}
			if where == "a store" {
				server := redis.Start(t)
				state, isSaved = Sharing(t, server), func() bool { return strings.Contains(server.Get(server.Keys(t, "oncegate:roster:*")[0]), "back=") }
			}
			start := func() *Rig {
				r := podOn(t, broker, state, filling, Ruled(idtable.Rule{Parts: "json:id", KeepsConflicts: true}))
				awaitWhole(t, r)
				return r
			}
			created, first := watchCreations(broker, 0), start()
			Expect(t, "the control: a repeat", pay(first, t, "a11")+pay(first, t, "a11"), 0)
			Expect(t, "it is kept", created.asked.Load() != nil, false)
			first.ReportLoss(broker.TopicInfo(Topic).TopicID)
			first.Logged(t, notice.LogIsShorter.Text)
			Eventually(t, "it is saved", isSaved)
			first.Shutdown(t.Context())

			second := lettersRig{Rig: start(), t: t, dead: ownTopic}
			second.Logged(t, notice.LogIsShorter.Text)
			Expect(t, "the replay", pay(second.Rig, t, "a11"), 0)
			Expect(t, "letters", len(second.entries(ownTopic)), 1)
		})
	}
}
