package sequencer

// Topics are the topics of one cluster. Those of two clusters must not compare equal.
type Topics interface {
	// InUse reports whether a topic still has this handle. A handle never comes back.
	InUse(handle uint32) bool
}

// Need says what a producer must suit to stamp a request.
type Need struct {
	Topics         Topics // of the cluster that the request goes to
	Version        uint64 // of the handles that the request uses; it rises when one goes out of use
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
	topics         Topics // of the cluster that gave the id
	connGeneration uint64 // Need.Contact at that time
	// retired is set once nobody knows what the broker has of some lane, or which topic the
	// lane belongs to. The producer then stamps no more batches.
	retired bool
	// byID tells whether clients named the topics of its lanes by id or by name. It may be
	// unknown which ids and names belong together.
	byID    bool
	version uint64 // of the handles that its lanes use
	// These are set only if a client's own login got the id; see isFor.
	user    string // the client's user
	witness uint32 // the handle of a topic that existed at that time

	counters map[Partition]*Counter
	last     *Counter // the lane that was looked up last; nil for none
}

// New returns a producer for an id that the brokers have just given. If a client's own login got
// the id, witness is the handle of a confirmed topic. Otherwise it is 0.
func New(n *Need, witness uint32) Producer {
	return Producer{
		topics: n.Topics, connGeneration: n.ConnGeneration, byID: n.ByID, version: n.Version, user: n.User, witness: witness,
		counters: make(map[Partition]*Counter),
	}
}

// Retire makes the producer stamp no more batches.
func (p *Producer) Retire() { p.retired = true }

// IsRetired reports whether the producer stamps no more batches.
func (p *Producer) IsRetired() bool { return p.retired }

// Suits reports whether the producer can stamp batches for a session's request. If a topic has
// got another handle since, its partitions would be numbered from 0 again. The broker may have
// stored batches with those numbers, and would take new ones for duplicates.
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
	case p.witness != 0:
		return !p.topics.InUse(p.witness)
	}
	return p.connGeneration != n.ConnGeneration
}

// isFor reports whether a session may take a producer that no session uses.
//
// An id that a client's own login got is only for clients of the same user: brokers may allow
// one user to write with producer ids, and not another one. It also needs a topic that was
// there before. If that is gone, the cluster may be a new one, which gives out the same ids
// again.
func (p *Producer) isFor(n *Need) bool {
	if p.witness == 0 {
		return !n.Passthrough
	}
	_, exists := n.Confirmed[p.witness]
	return exists && n.Passthrough && p.user == n.User
}

// Reusable reports whether other sessions may have the producer, now that its own has given it up.
// Every batch must have been answered.
func (p *Producer) Reusable() bool {
	for _, l := range p.counters {
		if l.busy {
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
