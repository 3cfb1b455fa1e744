package scan

import (
	"fmt"
	"strings"
)

// FoundNoID reports whether the audit has looked for ids in some records, and none had one. Its count of
// duplicates by id means nothing then.
func (r *Result) FoundNoID() bool { return r.Rule != nil && r.Rule.withID == 0 && r.Rule.withoutID > 0 }

// judge returns the verdict: what the audit has found, and what it could not see.
func (r *Result) judge(o Options) string {
	var found, unseen []string
	for _, k := range FindingKinds {
		if n := r.Found(k); n > 0 {
			found = append(found, fmt.Sprintf("%s: %d", k, n))
		}
	}
	add := func(n int64, what string) {
		if n > 0 {
			unseen = append(unseen, fmt.Sprintf("%d of %d records %s", n, r.Records, what))
		}
	}
	switch {
	case r.FoundNoID() && len(r.Rule.Names) > 0:
		unseen = append(unseen, fmt.Sprintf("no record has %s, so none was compared by id; the records have %s", r.Rule.Identity, strings.Join(r.Rule.Names, ", ")))
	case r.FoundNoID():
		unseen = append(unseen, fmt.Sprintf("no record has %s, so none was compared by id; --suggest looks for their id", r.Rule.Identity))
	case r.Rule != nil:
		add(r.Rule.withoutID, "have no id, and were not compared by it")
		add(r.Rule.NewDeliveries, "have a known id, but count as new deliveries")
	case !o.Content:
		add(r.Unsequenced, "have no sequence number, and were not checked")
	}
	if o.Content || o.checksIDs() {
		add(r.Open, "are in open transactions, and were not compared")
	}
	if r.Moved > 0 {
		unseen = append(unseen, fmt.Sprintf("retention has removed %d offsets before they were read", r.Moved))
	}
	if r.Records == 0 {
		unseen = append(unseen, "there are no records to check")
	}
	switch {
	case len(found) > 0 && len(unseen) > 0:
		return "Found: " + strings.Join(found, ", ") + ". There may be more: " + strings.Join(unseen, "; ") + "."
	case len(found) > 0:
		return "Found: " + strings.Join(found, ", ") + "."
	case len(unseen) > 0:
		return "Not confirmed: " + strings.Join(unseen, "; ") + "."
	case o.checksIDs():
		return "Nothing found."
	case o.Content:
		return "Nothing found. Repeats that differ, as in a time, show only by their id: --suggest looks for one."
	}
	return "Nothing found by sequence. What an application has sent twice shows only by content or by id."
}
