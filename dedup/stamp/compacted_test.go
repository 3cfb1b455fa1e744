package stamp

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/tier"
)

// compaction is the part of a world whose topic is compacted. Producers that don't use this
// Oncegate write to it, too.
type compaction struct {
	policy  Policy   // what the broker tells; Unasked if the topic is not compacted
	blind   bool     // the log may not be read
	foreign []string // what the others still write
}

// others adds the next write of another producer. It counts as a process that has succeeded.
func (w *world) others(add func(string, func())) {
	if len(w.foreign) == 0 {
		return
	}
	add("another producer writes "+w.foreign[0], func() {
		w.procs = append(w.procs, &process{words: w.foreign[:1], acked: []bool{true}, tries: 1, done: true, foreign: true})
		w.log, w.foreign = append(w.log, w.foreign[0]), w.foreign[1:]
	})
}

func (w *world) tailOf(r *request) *Tail {
	if w.policy == Unasked && w.atOnce {
		r.tail.policy = Keeps
		return &r.tail
	}
	if w.policy == Unasked || w.bug == policyIgnored {
		return nil
	}
	return &r.tail
}

// look carries out an Ask or Read verdict.
func (w *world) look(r *request, v Verdict) {
	switch {
	case v.Kind == Ask:
		r.tail.Asked(w.policy, int64(len(w.log)))
	case w.blind && w.bug == blindTrusts:
		r.tail.Asked(Keeps, 0)
	case w.blind:
		r.tail.Forbid(0)
	default:
		r.tail.Begin(r.records, v.From)
		for at := v.From; at < int64(len(w.log)); at++ {
			r.tail.Add(at, parse(w.log[at]))
		}
	}
}

// checkValue is called for a success. The request's last value of a key must be the last one in the
// log, apart from what was written after the request came.
func (w *world) checkValue(r *request, record int) {
	words := w.procs[r.proc].words
	word := words[record]
	if slices.ContainsFunc(r.which, func(i int) bool { return i > record && parse(words[i]).Key == parse(word).Key }) {
		return
	}
	for at, c := range slices.Backward(w.log) {
		if c == word {
			return
		}
		if at < r.came && parse(c).Key == parse(word).Key {
			break
		}
	}
	w.later = word
}

// mayRepeat reports whether a content may be stored more often than it was meant: something lies
// behind its first copy that is another value of its key, or that Oncegate can't see. Or the
// client itself has sent another value.
func (w *world) mayRepeat(content string) bool {
	if w.policy == Unasked {
		return false
	}
	isOther := func(c string) bool { return c != content && parse(c).Key == parse(content).Key }
	later := w.log[slices.Index(w.log, content):]
	return slices.ContainsFunc(later, func(c string) bool { return isOther(c) || w.blind && c != content }) ||
		slices.ContainsFunc(w.procs, func(p *process) bool { return !p.foreign && p.tries > 0 && slices.ContainsFunc(p.words, isOther) })
}

func compacted(policy Policy, blind bool, foreign string, programs ...string) small {
	return small{programs: programs, faults: 1, ends: 1, compaction: compaction{policy, blind, strings.Fields(foreign)}}
}

// On a compacted topic, a success makes its value the last one of its key. A record is stored twice
// only if that needs it.
func TestModelCheckCompacted_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	restart := compacted(Compacts, false, "k:2", "k:1")
	restart.boots = 1
	limit := 2000
	if *full {
		limit = 300_000
	}
	for name, s := range map[string]small{
		"another value, and another key": compacted(Compacts, false, "j:1 k:2", "k:1"),
		"two values in a batch":          compacted(Compacts, false, "k:3", "k:1 k:2"),
		"two processes":                  compacted(Compacts, false, "", "k:1", "k:2"),
		"restart":                        restart,
		"may ask, but not read":          compacted(Compacts, true, "k:2", "k:1 j:1"),
		"may read, but not ask":          compacted(Untold, false, "k:2", "k:1 j:1"),
	} {
		r := s.check(limit)
		if t.Logf("%s: %v", name, r); r.Fault != "" {
			t.Fail()
		}
	}
}

func TestModelCheckFindsReplacedValues_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for _, b := range []bug{policyIgnored, blindTrusts} {
		s := compacted(Compacts, b == blindTrusts, "k:2", "k:1")
		s.bug = b
		if r := s.check(200_000); !strings.Contains(r.Fault, fmt.Sprintf("%q was acknowledged last", "k:1")) {
			t.Errorf("planted bug %d: not found in %v", b, r)
		}
	}
}
