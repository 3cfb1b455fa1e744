package redisstore

import "slices"

// A command can reach the store long after it has timed out here, and so after newer ones. The kernel sends nothing more once
// its connection is closed (see connect), but a relay or a service mesh may still hold it. So no command may undo a newer one:
//
//   - A claim, and an id that is put back or read from its topic, set only a name that is free. If a claim was withdrawn, its
//     ids are pending in a closed slot, and the next batch that has them frees them.
//   - A freed id, a slot's writers, a bookmark and the count of open conflicts change only from the value that was expected.
//   - A stored id is set without a check, but what it says stays true. The times of a roster, and the end of a barrier, only grow.
//   - An old checkpoint only makes more ids be sent after a failover. A barrier that is opened once more, and an old summary, err on
//     the side of storing a record again.
//   - A heartbeat does replace a newer one. lateBeats tells that from a loss.

// lateBeats knows the heartbeats that may still arrive at a master.
//
// If the master has one of them instead of a newer one, it has lost nothing, unless it has restarted or was replaced. A server
// that keeps running only loses all its data at once. A late heartbeat does not hide that, since it sets no name that is missing.
type lateBeats []int64

// maxLateBeats is plenty. A heartbeat is sent only after an answer, so an outage leaves just one.
const maxLateBeats = 16

// add records a heartbeat that has got no answer.
func (all *lateBeats) add(count int64) {
	if !all.has(count) {
		*all = append((*all)[max(0, len(*all)+1-maxLateBeats):], count)
	}
}

func (all lateBeats) has(count int64) bool { return slices.Contains(all, count) }
