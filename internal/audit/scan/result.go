package scan

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"text/tabwriter"

	"github.com/oncegate/oncegate/internal/audit"
)

// Result holds the findings of an audit.
type Result struct {
	Verdict string        `json:"verdict"` // what was found, and what could not be checked
	Topic   string        `json:"topic"`
	Cleanup string        `json:"cleanup_policy"` // empty: the broker does not say
	Ranges  []audit.Range `json:"partitions"`

	Batches     int64 `json:"batches"`
	Records     int64 `json:"records"`     // without markers
	Markers     int64 `json:"markers"`     // control batches: ends of transactions
	Sessions    int64 `json:"sessions"`    // combinations of producer id, epoch and partition
	Unsequenced int64 `json:"unsequenced"` // records without a sequence number
	Aborted     int64 `json:"aborted"`     // records of aborted transactions; not checked by id or content
	Open        int64 `json:"open"`        // records of open transactions; not checked by id or content
	WithoutID   int64 `json:"keyless"`     // records without an id, if that was checked
	Moved       int64 `json:"removed"`     // offsets that retention removed during the audit

	Counts   map[FindingKind]*Count `json:"found"` // by kind; only kinds that were checked
	Findings []Finding              `json:"findings,omitempty"`
	Rule     *Rule                  `json:"rule,omitempty"` // if ids were checked
	Notes    []string               `json:"notes,omitempty"`

	Spilled  int64 `json:"spilled_bytes"` // written to temporary files
	manyGaps bool
}

// Compacted reports whether the topic is compacted, so that gaps are normal.
func (r *Result) Compacted() bool { return strings.Contains(r.Cleanup, "compact") }

// Found returns how many findings of a kind there are. Gaps in a compacted topic
// don't count.
func (r *Result) Found(k FindingKind) int64 {
	c := r.Counts[k]
	if c == nil || k == Gap && r.Compacted() {
		return 0
	}
	return c.Found
}

// note adds notes about everything that limits the result.
func (r *Result) note(o Options) {
	note := func(yes bool, format string, args ...any) {
		if yes {
			r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
		}
	}
	truncated := 0
	for _, p := range r.Ranges {
		if p.Start > 0 {
			truncated++
		}
	}
	compared := "they were not checked for duplicates; --by sequence,content does that"
	switch {
	case o.Content:
		compared = "they were compared by content"
	case o.checksIDs():
		compared = "they were compared by id"
	}
	note(o.Sequence && r.Unsequenced > 0, "records without a sequence number: %d, from producers without idempotence; %s", r.Unsequenced, compared)
	note(o.Sequence && r.Compacted(), "the topic is compacted: gaps are normal and don't count")
	note(o.Sequence && r.Cleanup == "", "the topic's cleanup.policy is unknown (permission DescribeConfigs is missing): if it is compacted, gaps are normal")
	note(o.Sequence && truncated > 0, "partitions that are not read from offset 0: %d; earlier records are unknown", truncated)
	note(r.Aborted > 0 && (o.Content || o.checksIDs()), "records of aborted transactions: %d; they were not checked by id or content, because applications write them again on purpose", r.Aborted)
	note(r.Open > 0 && (o.Content || o.checksIDs()), "records of open transactions: %d; they were not checked by id or content", r.Open)
	note(o.IDHeader != "" && r.WithoutID > 0, "records without the header %q: %d", o.IDHeader, r.WithoutID)
	if r.Rule != nil {
		r.Rule.notes(note, &o, r.Found(DuplicateByID))
	}
	note(r.Found(DuplicateByContent) > 0, "equal content is no proof: a sensor may send the same reading twice; --by sequence ignores it")
	note(r.Moved > 0, "offsets that retention removed before they were read: %d", r.Moved)
	note(r.manyGaps, "a producer has more than %d gaps: a late batch that fills one of the oldest counts as a duplicate", maxUnseen)
}

// String returns a table for people to read.
func (r *Result) String() string {
	var b bytes.Buffer
	fmt.Fprintf(&b, "topic %s: records: %d, batches: %d, partitions: %d", r.Topic, r.Records, r.Batches, len(r.Ranges))
	if r.Markers > 0 {
		fmt.Fprintf(&b, ", transaction markers: %d", r.Markers)
	}
	fmt.Fprintf(&b, "\n%s\n\n", r.Verdict)
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "\tfound\trecords\t\n")
	for _, k := range FindingKinds {
		if k == DuplicateByID && r.FoundNoID() {
			fmt.Fprintf(w, "%s\t?\t?\t\n", k)
		} else if c := r.Counts[k]; c != nil {
			fmt.Fprintf(w, "%s\t%d\t%d\t\n", k, c.Found, c.Records)
		}
	}
	w.Flush()
	for i, f := range r.Findings {
		if i == 0 || f.Kind != r.Findings[i-1].Kind {
			fmt.Fprintf(&b, "\n%s, at partition/offset:\n", f.Kind)
		}
		fmt.Fprintf(&b, "  %v\n", f)
		left := r.Counts[f.Kind].Found
		for _, g := range r.Findings {
			left -= count(g.Kind == f.Kind)
		}
		if last := i+1 == len(r.Findings) || r.Findings[i+1].Kind != f.Kind; last && left > 0 {
			fmt.Fprintf(&b, "  and %d more\n", left)
		}
	}
	for i, n := range r.Notes {
		if i == 0 {
			b.WriteString("\n")
		}
		fmt.Fprintf(&b, "note: %s\n", n)
	}
	return trimLines(b.String())
}

// trimLines removes the spaces that tabwriter leaves at the ends of lines.
func trimLines(s string) string {
	return regexp.MustCompile(`(?m) +$`).ReplaceAllString(s, "")
}

func count(b bool) int64 {
	if b {
		return 1
	}
	return 0
}
