package telemetry

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/skipped/conflicts"
)

// Sampled says how a sample of a rule's repeats compares with their originals.
type Sampled struct {
	Compared  int      `json:"compared"`
	Unread    int      `json:"unread"`    // their originals could not be read
	Differing int      `json:"differing"` // of those compared: in more than times, traces and random ids
	DifferIn  []string `json:"differ_in"`
}

// addSampled gives each rule the sum over its topics.
func addSampled(rules []Rule, found map[counts.RuleTopic]conflicts.Repeats) {
	for i := range rules {
		sum := Sampled{DifferIn: []string{}}
		for of, r := range found {
			if of.Rule == rules[i].Rule && r.Compare == rules[i].Compare {
				sum.Compared += r.Compared
				sum.Unread += r.Unread
				sum.Differing += r.WithSigns
				sum.DifferIn = append(sum.DifferIn, r.Signs...)
			}
		}
		slices.Sort(sum.DifferIn)
		sum.DifferIn = slices.Compact(sum.DifferIn)
		sum.DifferIn = sum.DifferIn[:min(len(sum.DifferIn), maxSubjects)]
		rules[i].Sampled = sum
	}
}

// differingRepeats returns a sign for each topic whose repeats may be messages of their own.
func differingRepeats(v *scene, found map[counts.RuleTopic]conflicts.Repeats) (all []sign) {
	byName := func(a, b counts.RuleTopic) int { return strings.Compare(a.Topic+" "+a.Rule, b.Topic+" "+b.Rule) }
	for _, of := range slices.SortedStableFunc(maps.Keys(found), byName) {
		r := found[of]
		if r.WithSigns == 0 {
			continue
		}
		detail := fmt.Sprintf("%d of the %d that were compared, in %s", r.WithSigns, r.Compared, strings.Join(r.Signs, ", "))
		one, rule := newSign(notice.RepeatsDiffer, Subject{Topic: of.Topic, Detail: shortened(detail)}), v.ruleOf(of.Topic)
		one.since, one.last = r.First, r.Last
		one.ruleChanged = rule == nil || rule.Name != of.Rule || rule.Rule.Compare != r.Compare
		all = append(all, one)
	}
	return all
}
