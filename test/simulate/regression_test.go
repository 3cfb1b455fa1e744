package simulate

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/records"
)

type regression struct {
	name string
	plan plan
}

// Bugs that the simulation has found in the proxy. The plans are the smallest ones that showed them.
var regressions = []regression{
	{
		// The broker was down when a batch was stamped, and later the resolver stored the batch.
		// But a batch was only noted in the journal once there was a connection, so this one was
		// missing there. After a kill, its retry was stored again.
		"the journal knows the resolver's batches",
		plan{
			seed: 2615, brokers: 2, partitions: 2, giveUp: 2 * time.Second, idle: time.Minute, journal: true,
			clients: []clientPlan{{version: 3, inFlight: 1, partitions: []int32{0, 1}, batches: 1, records: 1, think: 50 * time.Millisecond}},
			faults: []fault{
				{moment: sent, nth: 1, action: restartBroker, time: 50 * time.Millisecond},
				{moment: answering, nth: 2, action: killProxy, time: 2 * time.Second},
			},
		},
	},
	{
		// When the proxy was shut down, it was not known whether a batch was stored. The proxy
		// removed it from the journal, as if it was not. The next process stored its retry again.
		"a shutdown keeps batches in doubt in the journal",
		plan{
			seed: 5780, brokers: 1, partitions: 2, giveUp: 25 * time.Second, idle: time.Minute, journal: true,
			clients: []clientPlan{
				{id: 1, version: 11, inFlight: 1, partitions: []int32{0, 1}, batches: 2, records: 1, timeout: 4 * time.Second, think: 2 * time.Second},
				{id: 2, idempotent: true, version: 11, inFlight: 5, partitions: []int32{0}, batches: 5, records: 1, think: 50 * time.Millisecond},
			},
			faults: []fault{
				{moment: appended, nth: 2, action: silenceUpstream},
				{moment: answering, nth: 7, action: drainProxy, time: time.Millisecond},
			},
		},
	},
	{
		// A client closed a connection before the proxy had read a batch from it, and sent the
		// batch again on another connection. Both were stored.
		"a batch read too late from a closed connection is dropped",
		plan{
			seed: 2958, brokers: 3, partitions: 3, giveUp: 25 * time.Second, idle: time.Minute, journal: true,
			clients: []clientPlan{
				{id: 0, idempotent: true, version: 11, inFlight: 1, partitions: []int32{1}, batches: 2, records: 1, timeout: time.Second, think: 5 * time.Millisecond},
				{id: 1, version: 3, inFlight: 3, partitions: []int32{0, 1}, batches: 1, records: 1, timeout: time.Second, think: 50 * time.Millisecond},
			},
			faults: []fault{{moment: sent, nth: 4, action: slow, time: 3 * time.Second}},
		},
	},
	{
		// A broker refused a producer's first batch. The proxy could not ask the broker whether it
		// knew the producer, since another partition of the topic had no leader. So the second
		// batch was stored, and after that the first one never could be (KAFKA-15591).
		"a batch after an unclear gap is not forwarded",
		plan{
			seed: 3935, brokers: 3, partitions: 2, giveUp: 2 * time.Second, idle: time.Minute, journal: true,
			clients: []clientPlan{
				{id: 0, idempotent: true, version: 7, inFlight: 3, partitions: []int32{0, 1}, batches: 3, records: 1, timeout: time.Second, think: 5 * time.Millisecond},
				{id: 1, idempotent: true, version: 11, inFlight: 3, partitions: []int32{0}, batches: 1, records: 1, timeout: 30 * time.Second, think: 2 * time.Second},
			},
			faults: []fault{
				{moment: forwarded, nth: 5, action: restartBroker, time: 50 * time.Millisecond},
				{moment: taken, nth: 4, action: refuse, code: codeNotEnoughReplicas},
			},
		},
	},
	{
		// There is no fault here. Each message has its own process, like a cron job or a
		// heartbeat. The proxy treated the second of two equal messages as a retry of the first:
		// it was acknowledged, but not stored.
		"an equal message of the next process is a new one",
		plan{
			seed: 27, brokers: 2, partitions: 2, giveUp: 25 * time.Second, idle: time.Minute, journal: true,
			clients: []clientPlan{{version: 11, content: equal, times: level, short: true, inFlight: 1, partitions: []int32{0}, batches: 2, records: 1}},
		},
	},
	{
		// A value changes to on, off and on again, each time from a new process. The proxy treated
		// the last message as a retry of the first, so the log ended with "off".
		"a value that comes back is a new one",
		plan{
			seed: 113, brokers: 2, partitions: 2, giveUp: 5 * time.Second, idle: time.Minute, journal: true,
			clients: []clientPlan{{id: 2, version: 9, content: toggled, times: missing, short: true, inFlight: 1, partitions: []int32{0}, batches: 3, records: 1}},
		},
	},
	{
		// With acks=0, a client sends everything at once and closes the connection. Batches that
		// the proxy had not forwarded by then were lost.
		"acks=0 is forwarded after its client has closed",
		plan{
			seed: 1306, brokers: 3, partitions: 2, giveUp: 25 * time.Second, idle: time.Minute, journal: true,
			clients: []clientPlan{
				{id: 1, version: 9, times: level, shared: true, inFlight: 1, partitions: []int32{0}, batches: 1, records: 1, timeout: 4 * time.Second},
				{id: 2, version: 11, times: level, shared: true, noAcks: true, inFlight: 1, partitions: []int32{0}, batches: 2, records: 1, timeout: time.Second},
			},
		},
	},
	{
		// A batch with acks=0 had records with and without an id. The broker stored it, but returned
		// an error. The proxy's next attempt stored the records without an id again.
		"acks=0 stores a record without a key once",
		plan{
			seed: 1209, brokers: 1, partitions: 1, giveUp: 5 * time.Second, idle: time.Minute,
			ids: idsPlan{place: inMemory, by: records.ByHeader},
			clients: []clientPlan{
				{version: 9, times: current, noAcks: true, inFlight: 1, partitions: []int32{0}, batches: 3, records: 20, think: 2 * time.Second, ids: ownIDs, withoutID: 50},
			},
			faults: []fault{{moment: appended, nth: 1, action: failAfter, code: codeTimedOut}},
		},
	},
}

func TestRegressions(t *testing.T) {
	for _, r := range slices.Concat(regressions, idRegressions) {
		t.Run(r.name, func(t *testing.T) {
			w := simulate(t, r.plan, options{loud: true})
			if len(w.found) > 0 {
				t.Errorf("%v\n%s\n%s", r.plan, w.report(), strings.Join(w.trace, "\n"))
			}
			if len(w.struck) != len(r.plan.faults) {
				t.Errorf("only %d of %d faults struck, so the test has shown nothing", len(w.struck), len(r.plan.faults))
			}
		})
	}
}
