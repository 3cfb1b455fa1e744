package simulate

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/records"
)

// Two applications send some equal ids through two Oncegates, so a batch is written in turns. One
// fault strikes, at each step in turn. So these runs don't depend on how many steps the proxy takes.
//
// With IDEMPOTENCY_STORE_DOWN=forward, a claim that failed in a later turn made the proxy write the
// records of the earlier turns again. So it did with acks=0.
func TestAFaultAtEachStep(t *testing.T) {
	client := clientPlan{version: 9, times: current, inFlight: 1, partitions: []int32{0}, batches: 2, records: 4, ids: drawnIDs}
	other := client
	other.id, other.site, other.idempotent, other.partitions = 1, 1, true, []int32{1}
	for _, tc := range []struct {
		name    string
		fault   fault
		forward bool
		noAcks  bool // of the first application
	}{
		{"half a claim", fault{moment: claiming, action: cutStore}, false, false},
		{"half a claim, forward", fault{moment: claiming, action: cutStore}, true, false},
		{"half a claim, acks=0", fault{moment: claiming, action: cutStore}, false, true},
		{"a kill after a claim", fault{moment: claimed, action: killProxy, time: time.Millisecond}, false, false},
		{"a kill after a write", fault{moment: appended, action: killProxy, time: time.Millisecond}, false, false},
		{"a late write", fault{moment: forwarded, action: slow, time: 300 * time.Millisecond}, false, false},
		{"a refusal", fault{moment: taken, action: refuse, code: codeNotEnoughReplicas}, false, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			client := client
			client.noAcks = tc.noAcks
			p := plan{
				seed: 1, brokers: 2, partitions: 2, giveUp: 5 * time.Second, idle: time.Minute, clients: []clientPlan{client, other},
				ids:    idsPlan{place: inStore, by: records.ByHeader, sites: 2, race: true, forward: tc.forward},
				faults: []fault{tc.fault},
			}
			f := &p.faults[0]
			for f.nth = 1; ; f.nth++ {
				w := simulate(t, p, options{loud: true})
				if len(w.found) > 0 {
					t.Fatalf("%v\n%s\n%s", p, w.report(), strings.Join(w.trace, "\n"))
				}
				if len(w.struck) > 0 {
					continue
				}
				// After all turns but the last, the proxy reads the slot.
				if f.nth == 1 || w.fetches == 0 {
					t.Errorf("no batch was written in turns, or no fault struck, so the test has shown nothing:\n%s", strings.Join(w.trace, "\n"))
				}
				return
			}
		})
	}
}

// With acks=0, a write has no clear outcome, and the store fails at the same moment. The next attempt
// then did not know of that write, and made a second copy.
func TestTheStoreFailsBetweenTwoAttempts(t *testing.T) {
	client := clientPlan{version: 9, times: current, noAcks: true, inFlight: 1, partitions: []int32{0}, batches: 2, records: 4, ids: drawnIDs}
	other := client
	other.id, other.site, other.noAcks, other.partitions = 1, 1, false, []int32{1}
	after := func(code int16, store action) []fault {
		return []fault{{moment: appended, action: failAfter, code: code}, {moment: appended, action: store, time: time.Millisecond}}
	}
	for _, tc := range []struct {
		name    string
		seed    uint64 // with 18, the batch's own slot is written in a turn
		faults  []fault
		forward bool
	}{
		{"no leader, store down", 1, after(codeNotLeader, restartStore), false},
		{"no leader, store empty", 1, after(codeNotLeader, emptyStore), false},
		{"slow replicas, forward", 1, after(codeTimedOut, restartStore), true},
		{"lost replicas, store down", 18, after(codeNotEnoughAfter, restartStore), false},
		{"two lost answers, store down", 18, []fault{
			{moment: answered, action: resetUpstream}, {moment: answered, nth: 1, action: resetUpstream},
			{moment: answered, nth: 1, action: restartStore, time: time.Millisecond},
		}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for nth := 1; ; nth++ {
				p := plan{
					seed: tc.seed, brokers: 2, partitions: 2, giveUp: 5 * time.Second, idle: time.Minute, clients: []clientPlan{client, other},
					ids:    idsPlan{place: inStore, by: records.ByHeader, sites: 2, race: true, forward: tc.forward},
					faults: slices.Clone(tc.faults),
				}
				for i := range p.faults {
					p.faults[i].nth += nth
				}
				w := simulate(t, p, options{loud: true})
				if len(w.found) > 0 {
					t.Fatalf("%v\n%s\n%s", p, w.report(), strings.Join(w.trace, "\n"))
				}
				if len(w.struck) == 0 {
					if nth == 1 {
						t.Error("no fault struck, so the test has shown nothing")
					}
					return
				}
			}
		})
	}
}
