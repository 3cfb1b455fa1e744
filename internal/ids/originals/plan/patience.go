package plan

const (
	// MaxWait is how long writes wait for a partition that gives nothing.
	MaxWait = 5000
	// A Fetch that succeeds earns this much time, and a millisecond for each original.
	earnedByFetch = 250
	// leastTry is enough to connect and log in.
	leastTry = 1000
)

// Patience says how long writes may still wait for a partition's originals. Waiting uses it up, and progress earns it
// back. So a long replay is compared to its end, while a leader that hangs or throttles is given up. All writes share it, or
// each would wait anew. The zero value is full.
type Patience struct {
	used  int64
	endAt int64 // of the last try
}

// Begin returns how long a try may take, or 0 if there must be none. Patience comes back at a quarter of the speed at which
// it is used. So a partition that keeps failing holds writes for a fifth of the time.
func (p *Patience) Begin(now int64) int64 {
	used := max(0, p.used-max(0, now-p.endAt)/4)
	if MaxWait-used < leastTry {
		return 0
	}
	p.used = used
	return MaxWait - used
}

// End records a try that has settled so many originals.
func (p *Patience) End(took int64, settled int, now int64) {
	if settled > 0 {
		took -= earnedByFetch + int64(settled)
	}
	p.used, p.endAt = min(max(0, p.used+took), MaxWait), now
}

// Excused returns how much of a wait for a place at a leader uses no patience. Up to its last answer, the leader was only busy
// with other partitions. Since then it may hang, and all who wait must give up together, not one after the other.
func Excused(queuedAt, answeredAt int64) int64 { return max(0, answeredAt-queuedAt) }
