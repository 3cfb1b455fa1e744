package core

// leaderlessAfter is how long a partition must lack a leader before its client may be told. An election is shorter.
const leaderlessAfter = 2000 * millisecond

// takeoverTime is how long a leader that Kafka names may deny that it leads. A busy broker needs seconds to take over after
// an election. The limit is about what Kafka itself needs to replace a broker that has stopped.
const takeoverTime = 10_000 * millisecond

// NoLeader stands for the leader of a partition if metadata names none.
const NoLeader = -1

// Leaderless decides how long a writer waits for a partition that has no leader. The zero value has seen no sign of that.
//
// There are two signs: metadata names no leader, or the broker that it names denies that it leads. Redpanda gives only the
// second. On Kafka, that one is a usual part of an election, and must last longer. A leader that does not answer is no sign.
// An election replaces it if it is dead, and Unreachable decides if it is not.
//
// An error makes the client retry, and many clients then change their order. So the writer waits, unless somebody gains
// by the error.
type Leaderless struct {
	hasSign     bool
	since, last int64 // of the first sign, and of the last one
	node        int32 // the broker that has denied last, or NoLeader
	isNamed     bool  // the last metadata has named that broker, or none
}

// Others describes the partitions beside one that has no leader.
type Others struct {
	// InTopic is set if another partition of the topic has a leader.
	InTopic bool
	// OnConnection is set if a partition has a leader to which the client writes over the same connection.
	OnConnection bool
	// AreHeldUp is set if the work of such a partition waits for this one. Responses keep the order of the requests.
	AreHeldUp bool
}

// Waiting describes the parts that wait for a leader.
type Waiting struct {
	Acks0 bool // some have a client that uses acks=0
	// HaveKeys reports whether any has a record key. That takes time to find out.
	HaveKeys func() bool
}

// Denied records that a broker has said that it does not lead the partition.
func (l *Leaderless) Denied(node int32, now int64) {
	if !l.hasSign || now-l.last >= leaderlessAfter {
		l.hasSign, l.since = true, now
	}
	l.node, l.last = node, now
}

// Named records which leader metadata names.
func (l *Leaderless) Named(leader int32, now int64) {
	switch {
	case leader == NoLeader:
		l.Denied(NoLeader, now)
	case l.node == NoLeader || now-l.last >= leaderlessAfter:
		*l = Leaderless{}
	}
	// Another broker has to be asked first. But the time goes on, since Redpanda may name a replica at random.
	l.isNamed = leader == l.node
}

// HasSign reports whether the partition seems to have no leader.
func (l *Leaderless) HasSign() bool { return l.hasSign }

// Decide reports whether the parts that wait get an error now. While Kafka is down as a whole, it starts their wait anew. It
// is called after Named.
func (l *Leaderless) Decide(parts Waiting, others Others, isRedpanda bool, now int64) (mustFail bool) {
	if !others.InTopic && !others.OnConnection {
		// Kafka is down as a whole. When it comes back, the last partitions need a moment longer than the first.
		l.since = now
	}
	patience := int64(leaderlessAfter)
	if l.node != NoLeader && !isRedpanda {
		patience = takeoverTime
	}
	if !l.hasSign || !l.isNamed || now-l.since < patience || parts.Acks0 { // an error would lose parts with acks=0
		return false
	}
	// After an error, most clients send records without keys to the partitions that have a leader.
	return others.AreHeldUp || others.InTopic && !parts.HaveKeys()
}
