package core

// unreachableTime is how long a leader may be out of reach while metadata names it. By then, Kafka would have replaced a
// dead one, so only Oncegate is cut off from it. ZooKeeper needs longest: a session lasts 18 seconds, its end is noticed up
// to 3 seconds late, and a new controller may have to take over. UPSTREAM_GIVE_UP must not come first.
const unreachableTime = 23_000 * millisecond

// waitBeforeSign is how long a writer waits before it looks for the cause. That counts as time out of reach. Before it, the
// leader may only have been slow.
const waitBeforeSign = 1000 * millisecond

// longestLookup is the time between two Metadata responses from which the other brokers count as out of reach, too.
const longestLookup = 5000 * millisecond

// Unreachable decides how long a writer waits for a leader that the network keeps from it. The zero value has seen no sign
// of that. A leader that is slow, or throttles, is no such case: its machine still accepts connections and data.
//
// The writer's parts hold up the connection's other partitions. NOT_LEADER_OR_FOLLOWER sends the client to that leader's own
// port, where they hold up no other. If its connection were only closed, it would come back to the same port.
type Unreachable struct {
	hasSign     bool
	node        int32
	since, last int64 // when it got out of reach, and the time of the last sign
}

// Named records which leader metadata names, and whether the writer has found that broker out of reach. waited is how
// long the writer has waited for a response or a connection.
func (u *Unreachable) Named(leader int32, isOutOfReach bool, waited, now int64) {
	if !u.hasSign || leader != u.node || now-u.last >= longestLookup {
		u.since = now - min(waited, waitBeforeSign)
	}
	u.hasSign, u.node, u.last = isOutOfReach, leader, now
}

// HasSign reports whether the leader seems to be out of reach.
func (u *Unreachable) HasSign() bool { return u.hasSign }

// MustFail reports whether the parts that wait get an error now. It is called after Named. Metadata names a leader, so the
// client would not send them elsewhere, even without record keys.
func (u *Unreachable) MustFail(parts Waiting, others Others, now int64) bool {
	return u.hasSign && now-u.since >= unreachableTime && others.AreHeldUp && !parts.Acks0
}
