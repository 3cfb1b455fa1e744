package sequencer

// Topics are the topics of one cluster. Those of two clusters must not compare equal.
type Topics interface {
	// InUse reports whether a topic still has this handle. A handle is never used a second time.
	InUse(handle uint32) bool
}

// Need holds the requirements for a producer that stamps a request.
type Need struct {
	Topics         Topics // the topics of the cluster that the request goes to
	Version        uint64 // the version of the request's topic handles; it rises when a topic loses its handle
	ConnGeneration uint64 // changes when a broker closes one of Oncegate's own connections
	ByID           bool   // the request names its topics by id
	// Passthrough is set if the client has logged in to the broker itself, as User. Confirmed then
	// holds the handles of topics that this broker has.
	Passthrough bool
	User        string
	Confirmed   map[uint32]struct{}
}

// Producer is a producer id that the brokers gave to Oncegate.
type Producer struct {
	topics         Topics // the topics of the cluster that gave out the producer id
	connGeneration uint64 // Need.ConnGeneration at that time
	// retired is set once a counter's next sequence number or its topic is uncertain. The producer then stamps
	// no more batches.
	retired bool
	// byID says whether the clients have named the counters' topics by topic id or by name. A producer serves
	// only one of the two, since Oncegate may not know which name belongs to which topic id.
	byID    bool
	version uint64 // the version of the topic handles that its counters use
	// These are set only if the producer id was requested with a client's own login; see isFor.
	user       string // the client's user
	knownTopic uint32 // the handle of a topic that existed at that time

	counters map[Partition]*Counter
	last     *Counter // the counter that was looked up last; nil for none
}

// New returns a producer for a new producer id. If the producer id was requested with a client's own login,
// knownTopic is the handle of a confirmed topic. Otherwise it is 0.
func New(n *Need, knownTopic uint32) Producer {
	return Producer{
		topics: n.Topics, connGeneration: n.ConnGeneration, byID: n.ByID, version: n.Version, user: n.User, knownTopic: knownTopic,
		counters: make(map[Partition]*Counter),
	}
}

// Retire makes the producer stamp no more batches.
func (p *Producer) Retire() { p.retired = true }

// IsRetired reports whether the producer stamps no more batches.
func (p *Producer) IsRetired() bool { return p.retired }

// Suits reports whether the producer can stamp batches for a session's request. It retires the producer if one
// of its topics has got another handle. That topic's sequence numbers would start at 0 again, and the broker
// might treat new batches as duplicates of stored ones.
func (p *Producer) Suits(n *Need) bool {
	switch {
	case p.isUnusable(n), p.byID != n.ByID, p.version > n.Version:
		return false
	case p.version == n.Version:
		return true
	}
	for at := range p.counters {
		if !p.topics.InUse(at.Topic) {
			p.retired = true
			return false
		}
	}
	p.version = n.Version
	return true
}

// isUnusable reports whether the session can't use the producer any more.
func (p *Producer) isUnusable(n *Need) bool {
	switch {
	case p.retired, p.topics != n.Topics:
		return true
	case p.knownTopic != 0:
		return !p.topics.InUse(p.knownTopic)
	}
	return p.connGeneration != n.ConnGeneration
}

// isFor reports whether a session may take a producer that no session uses.
//
// A producer id that was requested with a client's own login is only for clients of the same user. Brokers may
// allow one user to write with producer ids, but not another. Also, knownTopic must still exist. Otherwise the
// cluster may be a new one, which gives out the same producer ids again.
func (p *Producer) isFor(n *Need) bool {
	if p.knownTopic == 0 {
		return !n.Passthrough
	}
	_, exists := n.Confirmed[p.knownTopic]
	return exists && n.Passthrough && p.user == n.User
}

// Reusable reports whether other sessions may use a producer that its session has released. That requires a
// response for each of its batches. And it must have left no partition: the next session may be for that one's new leader.
func (p *Producer) Reusable() bool {
	for _, c := range p.counters {
		if c.busy || c.left {
			return false
		}
	}
	return !p.retired
}

// Verdict says what to do with a free producer when a session needs one.
type Verdict uint8

const (
	Give Verdict = iota + 1 // the session gets it
	Keep                    // it may suit another session
	Drop                    // it is of no more use
)

// Offer decides whether a session gets a producer that no session uses.
func (p *Producer) Offer(n *Need) Verdict {
	switch {
	case p.isFor(n) && p.Suits(n):
		return Give
	case p.isUnusable(n):
		return Drop
	}
	return Keep
}
