package keyed

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/records"
)

// Each rule has a share in the memory of enforced keys, and one in that of observed keys. It uses one
// of the two.

// WindowOf returns how long the keys of a rule count.
func (k *Keys) WindowOf(rule *Rule) time.Duration { return cmp.Or(rule.Window, k.Window) }

// EndsOnTime reports whether the user counts on a key to be new again once its window is over.
func (r *Rule) EndsOnTime() bool { return r.By == records.ByContent || r.Window != 0 }

// id returns the keys.Terms.ID of the rule. It is noted in STATE_DIR.
func (r *Rule) id() uint64 {
	h := fnv.New64a()
	parts, _ := records.CutDeadLetter(r.Parts)
	fmt.Fprintf(h, "%q %d %q %q %t", r.Topics, r.By, r.Header, parts, r.Observe)
	return h.Sum64()
}

// share gives a memory the rules that hold now. It is for those that observe, or for the others.
func (k *Keys) share(m *keys.Memory, observed bool, now int64) {
	rules := k.Rules()
	all := make([]keys.Terms, len(rules.all))
	for i := range rules.all {
		all[i] = keys.Terms{ID: rules.all[i].id(), Window: k.WindowOf(&rules.all[i]).Milliseconds()}
	}
	m.SetRules(all, func(topic string) int {
		if i := rules.index(topic); i >= 0 && rules.all[i].Observe == observed {
			return i
		}
		return -1
	}, now)
	m.Sweep(now)
}

// reshare follows a change of the rules.
func (k *Keys) reshare(now int64) {
	if k.Store != nil { // it has forgotten what is older, and a longer window does not bring that back
		for _, s := range k.known.Shares() {
			s.AddedSince(max(s.Whole(), now-s.Window))
		}
	}
	k.share(k.known, false, now)
	if k.seen != nil {
		k.share(k.seen, true, now)
	}
	if k.notes() {
		k.log.RulesChanged()
	}
}

// meet tells the memory of the topic of a batch, under this id.
func (k *Keys) meet(topic [16]byte, kb *Batch) {
	if k.Store == nil {
		k.known.Meet(topic, kb.Topic, k.WindowOf(kb.Rule).Milliseconds())
	}
}

// sweepPending forgets the pending keys that nobody has sent for their whole window, and the topics
// that have no keys.
func (k *Keys) sweepPending(now int64) {
	inUse := make(map[[16]byte]bool)
	k.table.SweepClaims(func(c *keys.Claim) bool {
		window := k.Window.Milliseconds()
		if t := k.known.Topic(c.Slot.Topic); t != nil {
			window, inUse[t.ID] = t.Window(), true
		}
		return c.Used < now-max(window, longestUnderWay.Milliseconds())
	})
	k.known.SweepTopics(inUse)
	if k.seen != nil {
		k.seen.SweepTopics(nil)
	}
}

// Observe records that a broker has stored records whose topic is only observed. It calls f for those
// that would have been left out or refused. f must not call k.
func (k *Keys) Observe(rule *Rule, topic string, id [16]byte, batch []keys.Record, partition int32, offset int64, f func(keys.Repeat)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now().UnixMilli()
	if k.seen == nil {
		k.seen = keys.NewMemory(int(k.Bytes/keys.KeyBytes), now)
		k.share(k.seen, true, now)
		for i, s := range k.seen.Shares() {
			s.AddedSince(max(k.started, k.known.Shares()[i].Whole()))
		}
	}
	k.seen.Meet(id, topic, k.WindowOf(rule).Milliseconds())
	k.seen.SetTime(now)
	for i := range batch {
		r := &batch[i]
		if r.Key == (keys.Key{}) {
			continue
		}
		at := r.At(partition, offset+int64(i))
		if before, ok := k.seen.Find(r.Key); !ok {
			k.seen.Add(id, r.Key, at)
		} else if before.Partition != at.Partition || before.Offset != at.Offset { // otherwise the broker has recognised a retry
			f(keys.Repeat{Index: i, Original: before, Conflicts: r.Differs(before)})
		}
	}
}

// See is Observe for a topic without a name, under Config.Window. It returns how many records would
// have been left out.
func (k *Keys) See(batch []keys.Record, partition int32, offset int64) (again int) {
	k.Observe(&Rule{}, "", [16]byte{}, batch, partition, offset, func(keys.Repeat) { again++ })
	return again
}

// RuleStats says how many keys of a rule a proxy knows.
type RuleStats struct {
	Rule    *Rule
	Window  time.Duration // as it is set
	Whole   time.Duration // the real window: how far back all its keys are known; at most Window
	Keys    int           // in memory; −1 if they are in a shared store
	Dropped uint64        // keys that were forgotten early, for want of room
}

// RuleStats returns an entry for each rule that holds now, in their order. It returns nil if k is nil.
func (k *Keys) RuleStats() (all []RuleStats) {
	if k == nil {
		return nil
	}
	now := time.Now().UnixMilli()
	k.mu.Lock()
	defer k.mu.Unlock()
	rules := k.Rules().all
	for i := range rules {
		rule, s := &rules[i], k.shareOf(i)
		is := RuleStats{Rule: rule, Window: k.WindowOf(rule), Whole: k.realWindow(i, now), Keys: s.Len(), Dropped: s.Dropped()}
		if k.Store != nil && !rule.Observe {
			is.Keys = -1
		}
		all = append(all, is)
	}
	return all
}

// shareOf returns the share that rule i uses.
func (k *Keys) shareOf(i int) *keys.Share {
	if k.Rules().all[i].Observe && k.seen != nil {
		return k.seen.Shares()[i]
	}
	return k.known.Shares()[i]
}

// realWindow returns how far back all keys of rule i are known, at most for its window.
func (k *Keys) realWindow(i int, now int64) time.Duration {
	rule, since := &k.Rules().all[i], k.shareOf(i).Whole()
	if rule.Observe {
		since = max(since, k.started)
	} else if k.Store != nil {
		since = max(since, cmp.Or(k.Store.Stats().Since, now))
	}
	return min(time.Duration(max(0, now-since))*time.Millisecond, k.WindowOf(rule))
}
