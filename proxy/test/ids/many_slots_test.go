package ids_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// The ids of a batch are pending in many slots, in turn. Each attempt fails after a few writes. What it has stored stays
// known, so the next attempt goes on from there.
func TestBatchInManySlotsProgresses(t *testing.T) {
	const slots, letters = 6, "abcdefghijklmnopqrstuvwx"
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, writesPerAttempt := range []int32{1, 2} {
			r := NewRig(t, ByHeader, store)
			var allowed atomic.Int32
			r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				if allowed.Add(-1) >= 0 {
					return nil, nil, false
				}
				r.Broker.KeepControl()
				return Refusal(req, InDoubt), nil, true
			})
			var all []string
			bySlot := make([][]string, slots)
			for i, letter := range letters {
				word := fmt.Sprintf("%c=%[1]c#%[1]c", letter)
				all = append(all, word)
				bySlot[i%slots] = append(bySlot[i%slots], word)
			}
			for _, words := range bySlot {
				Expect(t, "a first attempt", r.Dial(t).Produce(rows(strings.Join(words, " ")))[0].Code, InDoubt)
			}
			attempts := 0
			for code := int16(InDoubt); code != 0; attempts++ {
				before := r.Direct(t).End(0)
				allowed.Store(writesPerAttempt)
				code = r.Dial(t).Produce(rows(strings.Join(all, " ")))[0].Code
				if code != 0 && r.Direct(t).End(0) == before {
					t.Fatalf("attempt %d with %d writes has stored nothing; the log has %s", attempts+1, writesPerAttempt, r.Values(t))
				}
			}
			t.Logf("%d attempts with %d writes each: %s", attempts, writesPerAttempt, r.Values(t))
			Expect(t, "records", r.Direct(t).End(0), int64(len(letters)))
		}
	})
}
