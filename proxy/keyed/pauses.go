package keyed

import "time"

// A client that wants no answer (acks=0) never sends a batch again, and drops messages if Oncegate
// is slow to read. So after a trouble, its batches pass without a look at their keys for a while.

// Partition names a partition as a request does.
type Partition struct {
	Topic   string
	TopicID [16]byte
	Index   int32
}

// Pause makes such batches of a partition pass until a time.
func (k *Keys) Pause(of Partition, until time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.paused == nil || len(k.paused) >= mostNamed {
		k.paused = make(map[Partition]time.Time)
	}
	k.paused[of] = until
}

// IsPaused reports whether such batches of a partition pass now.
func (k *Keys) IsPaused(of Partition, now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return now.Before(k.paused[of])
}

// lastKeys is how long a shutdown takes the time to look at keys of such batches.
const lastKeys = time.Second

// IsLate is called during a shutdown. It reports whether all such batches must pass now, so that
// Kafka gets them before the process ends.
func (k *Keys) IsLate(now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ending.IsZero() {
		k.ending = now
	}
	return now.Sub(k.ending) > lastKeys
}

// StoredOf reports for each record of a batch whether it is known to be stored. It returns nil if none is.
func (k *Keys) StoredOf(kb *Batch) (stored []bool) {
	if kb.Verdict.Claim == nil { // its topic may have been created again
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for i, r := range kb.Records {
		if _, is := kb.Table.Place(r.Key); is {
			if stored == nil {
				stored = make([]bool, len(kb.Records))
			}
			stored[i] = true
		}
	}
	return stored
}
