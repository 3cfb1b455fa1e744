package keyed

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/kafka/records"
)

// Each rule has its own window. A rule has a share in the memory of enforced ids, and another in the memory of
// observed ids. It uses only one of the two.

// WindowOf returns how long the ids of a rule are remembered.
func (k *Keys) WindowOf(rule *Rule) time.Duration { return cmp.Or(rule.Window, k.Window) }

// EndsOnTime reports whether the user relies on an id being new again once its window is over.
func (r *Rule) EndsOnTime() bool { return r.By == records.ByContent || r.Window != 0 }

// id returns the keys.Terms.ID of the rule. It is saved in STATE_DIR.
func (r *Rule) id() uint64 {
	h := fnv.New64a()
	parts, _ := r.releasedParts()
	fmt.Fprintf(h, "%q %d %q %q %t", r.Topics, r.By, r.Header, parts, r.Observe)
	return h.Sum64()
}

// share divides a memory among the current rules: those that observe, or those that enforce.
func (k *Keys) share(m *keys.Memory, observe bool, now int64) {
	rules := k.Rules()
	terms := make([]keys.Terms, len(rules.all))
	for i := range rules.all {
		terms[i] = keys.Terms{ID: rules.all[i].id(), Window: k.WindowOf(&rules.all[i]).Milliseconds()}
	}
	m.SetRules(terms, func(topic string) int {
		if i := rules.index(topic); i >= 0 && rules.all[i].Observe == observe {
			return i
		}
		return -1
	}, now)
	m.Sweep(now)
}

// reshare divides the memories again after the rules have changed.
func (k *Keys) reshare(now int64) {
	k.store.beforeNewRules(now)
	k.share(k.enforced, false, now)
	if k.observed != nil {
		k.share(k.observed, true, now)
	}
	if k.usesJournal() {
		k.journal.RulesChanged()
	}
}

// maxInFlight is longer than any batch can be on its way to a broker.
const maxInFlight = time.Hour

// sweepPending forgets the pending ids that nobody has sent for a whole window, and the topics without ids.
func (k *Keys) sweepPending(now int64) {
	inUse := make(map[[16]byte]bool)
	k.table.SweepClaims(func(c *keys.Claim) bool {
		window := k.Window.Milliseconds()
		if t := k.enforced.Topic(c.Slot.Topic); t != nil {
			window = t.Window()
			inUse[t.ID] = true
		}
		return c.Used < now-max(window, maxInFlight.Milliseconds())
	})
	k.enforced.SweepTopics(inUse)
	if k.observed != nil {
		k.observed.SweepTopics(nil)
	}
}

// RuleStats says how many ids of a rule a proxy knows.
type RuleStats struct {
	Rule    *Rule
	Window  time.Duration // as it is set
	Whole   time.Duration // the real window: how far back all its ids are known; at most Window
	Keys    int           // the ids in memory; −1 if they are in a shared store
	Dropped uint64        // ids that were forgotten early, for lack of room
}

// RuleStats returns an entry for each current rule, in their order. It returns nil if k is nil.
func (k *Keys) RuleStats() (all []RuleStats) {
	if k == nil {
		return nil
	}
	now := time.Now().UnixMilli()
	k.mu.Lock()
	defer k.mu.Unlock()
	rules := k.Rules().all
	for i := range rules {
		rule, share := &rules[i], k.shareOf(i)
		entry := RuleStats{Rule: rule, Window: k.WindowOf(rule), Whole: k.realWindow(i, now), Keys: share.Len(), Dropped: share.Dropped()}
		if k.store.IsShared() && !rule.Observe {
			entry.Keys = -1
		}
		all = append(all, entry)
	}
	return all
}

// shareOf returns the share that rule i uses.
func (k *Keys) shareOf(i int) *keys.Share {
	if k.Rules().all[i].Observe && k.observed != nil {
		return k.observed.Shares()[i]
	}
	return k.enforced.Shares()[i]
}

// realWindow returns how far back all ids of rule i are known, at most for its window.
func (k *Keys) realWindow(i int, now int64) time.Duration {
	rule, since := &k.Rules().all[i], k.shareOf(i).Whole()
	if rule.Observe {
		since = max(since, k.startedAt)
	} else {
		since = max(since, k.store.completeSince(now))
	}
	return min(time.Duration(max(0, now-since))*time.Millisecond, k.WindowOf(rule))
}

// mayLackIDs reports whether ids may be unknown that were stored within the window of a batch's rule.
func (k *Keys) mayLackIDs(kb *Batch) bool {
	return time.Since(time.UnixMilli(kb.checkedSince)) < k.WindowOf(kb.Rule)
}
