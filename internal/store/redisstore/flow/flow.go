// Package flow decides how many commands a process has on their way to the shared store. It is a core.
//
// A store is no faster with a long queue, but everybody waits longer, and at last takes it for dead. So a backlog waits in
// its own process, which sends only as much as the store has lately answered within Limit.Aim. The queue at the store then
// has about that length, however many processes share it.
package flow

const (
	// first is the limit while the store's speed is not known.
	first = 1024
	// most keeps a fast store busy that is some milliseconds away.
	most = 16 << 10
	// least is added to each estimate. That counts more for a small one, so the processes end with equal shares.
	least = 32
	// Each running pipeline takes a connection. Opening many at once is a burden for a slow store, above all with TLS. So more
	// than fewPipelines run only while it answers quickly.
	fewPipelines = 6
	// MaxPipelines is how many run then.
	MaxPipelines = 32
)

// Limit is the limit of some pipelines. A pipeline above the limit runs alone, and is sent in portions.
type Limit struct {
	Aim int64 // how long a portion should take

	estimate  int // how many commands the store answers within Aim; 0 if that is not known
	extra     int // how many pipelines may run beyond fewPipelines
	pipelines int // that are running
	commands  int // their sizes together
}

func (l *Limit) limit() int {
	if l.estimate == 0 {
		return first
	}
	return l.estimate
}

// Enter reports whether a pipeline of at least one command may begin. If so, Leave must follow.
func (l *Limit) Enter(size int) bool {
	if l.pipelines >= fewPipelines+l.extra || l.pipelines > 0 && l.commands+size > l.limit() {
		return false
	}
	l.pipelines++
	l.commands += size
	return true
}

// Leave undoes Enter.
func (l *Limit) Leave(size int) {
	l.pipelines--
	l.commands -= size
}

// Portion returns how many commands a running pipeline sends at once: its share of the limit.
func (l *Limit) Portion(size int) int { return max(least, l.limit()*size/l.commands) }

// Answered records how long the store has taken for so many commands of a running pipeline.
func (l *Limit) Answered(size, sent int, took int64) {
	inFlight := int64(sent) * int64(l.commands) / int64(size)
	estimate := int(min(most, least+inFlight*l.Aim/max(1, took)))
	if took > l.Aim {
		l.estimate, l.extra = estimate, l.extra/2
		return
	}
	l.estimate = max(l.limit(), estimate) // a small portion mostly measures the distance, so it lowers nothing
	if l.pipelines >= fewPipelines+l.extra && took < l.Aim/4 {
		l.extra = min(l.extra+1, MaxPipelines-fewPipelines)
	}
}

// Failed records that the store is down. When it returns, all processes will come with a backlog.
func (l *Limit) Failed() { l.estimate, l.extra = min(l.limit(), first), 0 }
