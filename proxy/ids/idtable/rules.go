package idtable

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/stats"
)

// This file holds the user's rules, and finds the rule of a topic. A rule's identity says which parts of a message make its id.
// A repeat has a known id and equal content. A conflict has a known id and other content. The precaution stores a repeat again
// where the last value of its record key could be wrong otherwise.

// Rule says what makes the records of some topics unique.
type Rule struct {
	// Topics are names, separated by commas, with * for any characters. A name after ! excludes
	// topics.
	Topics string
	By     records.By // the kind of identity
	Header string     // for records.ByHeader: its exact name
	// Observe only counts the records that would be skipped.
	Observe bool
	// Deliveries are headers that mark a new delivery, besides those of well-known frameworks. They
	// are separated by commas, with * for any characters.
	Deliveries string
	// Parts is the identity for records.ByParts, in its canonical text, such as json:order.id.
	Parts string
	// Window is how long the rule's ids are remembered. 0 stands for Config.Window.
	Window time.Duration
	// RejectConflicts refuses a record whose id is known with other content. Otherwise it is skipped.
	RejectConflicts bool
	// KeepsConflicts gives each conflict a dead letter. Without DeadLetter, it goes to a topic of Oncegate's own, which gets no
	// true repeats. A conflict that this topic does not take is refused.
	KeepsConflicts bool
	// RejectMissing refuses a record without an id. Otherwise it is stored.
	RejectMissing bool
	// Compare names the parts in which a conflict differs from the stored record, in the canonical text of an
	// identity. If it is empty, record key, value and kind are compared.
	Compare string
	// Ignore names the parts in which a repeat may differ, likewise. It needs an empty Compare.
	Ignore string
	// Precaution is "on" or "off". If it is empty, the precaution for replays holds on compacted topics.
	Precaution string
	// OnCompacted enforces the rule on a compacted topic even if its identity is no real id.
	OnCompacted bool
	// DeadLetter is the topic that gets the skipped records, or empty.
	DeadLetter string
}

// WithoutIDs is the rule under which no record has an id. Only the retries of an idempotent producer are skipped.
// Such a producer gets it when its topic's rule ends: the broker lacks its sequence numbers, so Oncegate must go on stamping.
var WithoutIDs = &Rule{By: records.ByNothing}

// The values of Rule.Precaution.
const (
	PrecautionOn  = "on"
	PrecautionOff = "off"
)

// Identity returns the settings with which the ids of a topic's records are read and compared. They include the topic id, so that
// a topic that is created again has none of the old ids. They lack the Schema Registry, which Table.Identity adds.
func (r *Rule) Identity(topic kafkaid.TopicID) records.Identity {
	id := records.Identity{By: r.By, Header: r.Header, Deliveries: match.Deliveries(r.Deliveries), Scope: string(topic[:])}
	id.Compare, id.RejectsConflicts, id.Comparison = r.Compare, r.RejectConflicts, r.Comparison()
	// A rule that keeps conflicts must not miss one. With an empty Compare, an id keeps only 16 bits of its content's digest,
	// and none after a restart. So the whole content is named.
	if r.KeepsConflicts && r.Compare == "" {
		id.Compare = identity.Content
	}
	id.Parts, id.OnCompacted = r.Parts, r.OnCompacted
	return id
}

// Comparison returns what must be equal in a repeat. It tells a repeat from a conflict, and names that difference in messages.
func (r *Rule) Comparison() identity.Comparison {
	return identity.Comparison{Compare: r.Compare, Ignore: r.Ignore}
}

// KeepsOnlyConflicts reports whether conflicts get dead letters, and true repeats get none. These letters go to Oncegate's own
// topics, since the rule names no dead-letter topic.
func (r *Rule) KeepsOnlyConflicts() bool { return r.KeepsConflicts && r.DeadLetter == "" }

// HasLetters reports whether the rule writes dead letters.
func (r *Rule) HasLetters() bool { return r.KeepsConflicts || r.DeadLetter != "" }

// DeadLetterFor returns where the dead letters of a topic go: to the topic that the rule names, or else to one of Oncegate's own.
func (r *Rule) DeadLetterFor(topic string) string {
	if r.DeadLetter != "" {
		return r.DeadLetter
	}
	return match.OwnLetters(topic)
}

// Name returns the name under which the rule's records are counted.
func (r *Rule) Name() stats.RuleName {
	name := stats.RuleName{Topics: r.Topics}
	switch r.By {
	case records.ByHeader:
		name.Kind, name.Rest = "header:", r.Header
	case records.ByKey:
		name.Kind = "key"
	case records.ByContent:
		name.Kind = "content"
	default:
		name.Rest = r.Identity(kafkaid.NoTopicID).Parts
	}
	return name
}

// identityDigest returns a digest of the settings that decide which id a record gets. The shared store keeps it for each topic.
// After a change, it shows that the stored ids no longer match the topic's records.
func (r *Rule) identityDigest() uint64 {
	return xxhash.Sum64String(fmt.Sprintf("%s%s %s", r.Name().Kind, r.Name().Rest, r.Deliveries))
}

// DependsOnPolicy reports whether the rule treats a compacted topic differently: there it stores some repeats again, so that a
// record key ends with the value sent last. That can fail if the broker does not tell the topic's cleanup.policy, so callers
// then warn or refuse. With precaution= or compacted=enforce, the user has decided, and the policy does not matter.
func (r *Rule) DependsOnPolicy() bool { return r.Precaution == "" && !r.OnCompacted }

// Enforced reports whether the rule skips repeats, and does not only count them. r may be nil, for a topic without a rule.
func (r *Rule) Enforced() bool { return r != nil && !r.Observe }

// Rules is a set of rules. It never changes; SetRules replaces it.
type Rules struct {
	all      []Rule
	observes bool   // one of the rules only observes
	sum      uint32 // equal rules with equal windows have equal sums

	mu    sync.RWMutex
	named map[string]*Rule // the rules for topics that were asked for
}

// newRules returns a set of rules with its checksum. window applies to each rule that has none of its own.
func newRules(all []Rule, window time.Duration) *Rules {
	r := &Rules{all: all, observes: slices.ContainsFunc(all, func(r Rule) bool { return r.Observe }), named: make(map[string]*Rule)}
	if len(all) > 0 {
		r.sum = sum(all, window)
	}
	return r
}

// sum returns a checksum of the rules, which shows whether several Oncegates have the same ones. They may be of different
// releases. So a field that an earlier release does not have must add nothing while it is zero.
func sum(all []Rule, window time.Duration) uint32 {
	texts := make([]string, len(all))
	for i, r := range all {
		texts[i] = fmt.Sprintf("{%s %d %s %t}%s", r.Topics, r.By, r.Header, r.Observe, r.Deliveries)
		parts := r.savedIdentity()
		if r.DeadLetter != "" {
			parts += " dead-letter=" + r.DeadLetter
		}
		if parts != "" || r.Window != 0 || r.RejectConflicts || r.RejectMissing {
			texts[i] += fmt.Sprintf("{%q %d %t %t}", parts, r.Window, r.RejectConflicts, r.RejectMissing)
		}
		if r.Compare != "" {
			texts[i] += fmt.Sprintf("{compare %q}", r.Compare)
		}
		if r.Ignore != "" {
			texts[i] += fmt.Sprintf("{ignore %q}", r.Ignore)
		}
		if r.Precaution != "" {
			texts[i] += "{precaution " + r.Precaution + "}"
		}
	}
	return crc32.ChecksumIEEE(fmt.Append(nil, texts, window))
}

// Observes reports whether one of the rules only observes. Only then must forwarded requests be searched for repeats.
func (r *Rules) Observes() bool { return r.observes }

// Of returns the first rule that names a topic, or nil.
func (r *Rules) Of(topic string) *Rule {
	if i := r.index(topic); i >= 0 {
		return &r.all[i]
	}
	return nil
}

// index returns the index of the rule for a topic, −1 if there is none.
func (r *Rules) index(topic string) int {
	for i := range r.all {
		if match.Topics(r.all[i].Topics).Has(topic) {
			return i
		}
	}
	return -1
}

// OfName returns the rule for a topic name in a request, or nil. It caches the answer, so that the patterns of the rules are not
// matched again for each batch.
func (r *Rules) OfName(name []byte) *Rule {
	if len(name) > wire.MaxTopicName { // no topic has such a name, and it must not fill the cache
		return nil
	}
	r.mu.RLock()
	rule, known := r.named[string(name)]
	r.mu.RUnlock()
	if known {
		return rule
	}
	rule = r.Of(string(name))
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.named) >= maxRemembered { // clients can name topics that don't exist
		clear(r.named)
	}
	r.named[string(name)] = rule
	return rule
}

// maxRemembered limits maps whose entries may be lost, such as Rules.named. A full one is cleared.
const maxRemembered = 10_000

// SetRules replaces the rules while Oncegate runs. The known ids stay, for the window of their topic's new rule.
// It refuses an enforced rule if there is neither a journal nor a shared store.
func (table *Table) SetRules(all []Rule) error {
	if err := table.checkDurable(all); err != nil {
		return err
	}
	table.mu.Lock()
	defer table.mu.Unlock()
	table.rulesChanged.Store(true)
	table.rules.Store(newRules(all, table.Window))
	table.reshare(time.Now().UnixMilli())
	table.filler.RulesChanged()
	return nil
}

var errNotDurable = errors.New("an enforced rule needs STATE_DIR or IDEMPOTENCY_STORE, or a retry is stored twice after a kill: " +
	"set one of them, and restart Oncegate")

// checkDurable returns an error if a rule is enforced, and there is neither a journal nor a shared store. Claims would then end
// with the process. Only a claim tells a retry into which slot it must go, so a retry after a kill would be stored twice.
func (c *Config) checkDurable(all []Rule) error {
	isEnforced := func(r Rule) bool { return r.Enforced() }
	if c.Store == nil && c.Journal.Dir == "" && slices.ContainsFunc(all, isEnforced) {
		return errNotDurable
	}
	return nil
}

// Rules returns the current rules.
func (table *Table) Rules() *Rules { return table.rules.Load() }

// RulesEverChanged reports whether the rules were ever replaced in this process. An idempotent producer's retry keeps the rule of
// its first attempt. Until the first change, that is the current rule, so callers need not search for an earlier one.
func (table *Table) RulesEverChanged() bool { return table.rulesChanged.Load() }
