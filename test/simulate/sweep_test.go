package simulate

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/records"
)

// Two applications send some equal keys through two Oncegates, so a batch is written in turns. One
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
				keys:   keysPlan{place: inStore, by: records.ByHeader, sites: 2, race: true, forward: tc.forward},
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
				// The proxy writes all turns but the last over connections of its own.
				if own := func(c *conn) bool { return c.of == gateName }; f.nth == 1 || !slices.ContainsFunc(w.net.all, own) {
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
	for _, tc := range []struct {
		name    string
		write   fault
		store   action
		forward bool
	}{
		{"no leader, store down", fault{action: failAfter, code: codeNotLeader}, restartStore, false},
		{"no leader, store empty", fault{action: failAfter, code: codeNotLeader}, emptyStore, false},
		{"lost replicas, store down", fault{action: failAfter, code: codeNotEnoughAfter}, restartStore, false},
		{"slow replicas, forward", fault{action: failAfter, code: codeTimedOut}, restartStore, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for nth := 1; ; nth++ {
				write := tc.write
				write.moment, write.nth = appended, nth
				p := plan{
					seed: 1, brokers: 2, partitions: 2, giveUp: 5 * time.Second, idle: time.Minute, clients: []clientPlan{client, other},
					keys:   keysPlan{place: inStore, by: records.ByHeader, sites: 2, race: true, forward: tc.forward},
					faults: []fault{write, {moment: appended, nth: nth, action: tc.store, time: time.Millisecond}},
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
