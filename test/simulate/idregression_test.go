package simulate

import (
	"time"

	"github.com/oncegate/oncegate/internal/kafka/records"
)

// Bugs that the simulation has found with ids.
var idRegressions = []regression{
	{
		// A group with acks=0 had stored some records in a first turn. Then the store went down, and
		// the group's parts were forwarded as they came.
		"acks=0 does not forward what a group has stored",
		plan{
			seed: 721, brokers: 3, partitions: 3, giveUp: 25 * time.Second, idle: time.Second,
			ids: idsPlan{place: inStore, by: records.ByKey, sites: 1, race: true},
			clients: []clientPlan{
				{id: 1, idempotent: true, content: equal, times: current, version: 7, inFlight: 5, partitions: []int32{1}, batches: 2, records: 1, timeout: 4 * time.Second, ids: drawnIDs, withoutID: 100},
				{id: 3, content: equal, times: current, noAcks: true, version: 7, inFlight: 1, partitions: []int32{0, 1, 2}, batches: 2, records: 2, timeout: time.Second, ids: drawnIDs},
			},
			faults: []fault{{moment: claimed, nth: 6, action: restartStore, time: 500 * time.Millisecond}},
		},
	},
	{
		// With IDEMPOTENCY_STORE_DOWN=forward, the second attempt did not know what the first had stored.
		"acks=0 remembers the turns of an earlier attempt",
		plan{
			seed: 1825, brokers: 1, partitions: 3, giveUp: 2 * time.Second, idle: time.Minute, journal: true,
			ids: idsPlan{place: inStore, by: records.ByContent, sites: 1, forward: true},
			clients: []clientPlan{
				{content: equal, noAcks: true, version: 13, inFlight: 1, wide: true, partitions: []int32{0, 2}, batches: 3, records: 4, timeout: 4 * time.Second, think: 5 * time.Millisecond, ids: jobIDs, withoutID: 30},
			},
			faults: []fault{{moment: claiming, nth: 2, action: cutStore}, {moment: sent, nth: 3, action: resetUpstream}},
		},
	},
	{
		// A producer's first batch was refused, and then left out. Its second one got the sequence 0, though
		// the broker would have accepted its own. After a kill, its old timestamps hid that copy.
		"a producer that has stored nothing keeps its sequences",
		plan{
			seed: 2109, brokers: 2, partitions: 3, giveUp: 5 * time.Second, idle: time.Second,
			ids: idsPlan{place: inMemory, by: records.ByContent, sites: 1},
			clients: []clientPlan{
				{idempotent: true, content: equal, version: 9, inFlight: 5, wide: true, partitions: []int32{0, 2}, batches: 3, records: 2, timeout: time.Second, ids: drawnIDs},
			},
			faults: []fault{
				{moment: taken, nth: 1, action: refuse, code: codeNotEnoughReplicas},
				{moment: appended, nth: 2, action: failAfter, code: codeNotEnoughAfter},
				{moment: sent, nth: 5, action: killProxy, time: 2 * time.Second},
			},
		},
	},
	{
		// Another client filled a borrowed slot with some of its ids. The rest got a producer id of
		// Oncegate's, which the next process could not find.
		"the rest of a batch keeps its producer's id",
		plan{
			seed: 7705, brokers: 1, partitions: 1, giveUp: 25 * time.Second, idle: time.Second,
			ids: idsPlan{place: inMemory, by: records.ByHeader, sites: 1},
			clients: []clientPlan{
				{times: current, version: 11, inFlight: 1, partitions: []int32{0}, batches: 4, records: 3, timeout: 4 * time.Second, ids: jobIDs, withoutID: 30},
				{id: 1, idempotent: true, times: current, shared: true, short: true, version: 7, inFlight: 1, partitions: []int32{0}, batches: 1, records: 2, timeout: 4 * time.Second, ids: jobIDs},
			},
			faults: []fault{{moment: taken, nth: 1, action: refuse, code: codeNotEnoughAfter}, {moment: answering, nth: 6, action: killProxy, time: 2 * time.Second}},
		},
	},
	{
		// The same for a joined batch. Now the other client writes all of it.
		"a joined batch keeps its producer's id",
		plan{
			seed: 7663, brokers: 1, partitions: 3, giveUp: 25 * time.Second, idle: time.Minute,
			ids: idsPlan{place: inMemory, by: records.ByContent, sites: 1, race: true},
			clients: []clientPlan{
				{idempotent: true, content: equal, times: level, version: 3, inFlight: 1, partitions: []int32{0}, batches: 2, records: 1, timeout: time.Second, ids: drawnIDs, withoutID: 100},
				{id: 1, idempotent: true, times: current, shared: true, version: 13, inFlight: 5, partitions: []int32{1}, batches: 2, records: 4, timeout: 4 * time.Second, ids: drawnIDs},
				{id: 2, content: equal, times: current, shared: true, noAcks: true, version: 11, inFlight: 1, partitions: []int32{2}, batches: 1, records: 1, timeout: 30 * time.Second, ids: drawnIDs},
				{id: 3, content: equal, version: 7, inFlight: 1, partitions: []int32{1}, batches: 2, records: 1, timeout: 30 * time.Second, ids: drawnIDs},
			},
			faults: []fault{
				{moment: forwarded, nth: 6, action: killProxy, time: time.Millisecond},
				{moment: sent, nth: 1, action: closeClient},
				{moment: answering, nth: 3, action: killProxy, time: 200 * time.Millisecond},
			},
		},
	},
	{"a joined batch's slot holds its records in another order", inMemory.plan(4721)},
	{"a separate write for acks=0 is stored, and gets NOT_LEADER_OR_FOLLOWER", inMemory.plan(7893)},
	{"another client fills a slot first, in another order", withFaults(inStore.plan(6492), 1, 5)},
	{"a joined batch stores values without an id, and its next turn is refused", inMemory.plan(9415)},
	{"a write for acks=0 is in doubt, and then finds too few replicas", inStore.plan(1896)},
	{"a receipt takes one record of a batch, and the rule rejects the rest", inStore.payments(596)},
	{"an idempotent producer's batch is refused twice when it arrives, and the next one needs no store", inStore.plan(1741)},
}

// withFaults returns a plan that has only some of its faults.
func withFaults(p plan, indexes ...int) plan {
	all := p.faults
	p.faults = nil
	for _, i := range indexes {
		p.faults = append(p.faults, all[i])
	}
	return p
}
