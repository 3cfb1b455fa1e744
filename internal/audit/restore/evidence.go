package restore

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/idtext"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// This file looks for signs that a conflict was sent again with another id. They prove nothing: two payments can be equal.

// maxTwins is how many are listed for one conflict.
const maxTwins = 3

// Evidence has the later messages whose compared parts equal those of a conflict.
type Evidence struct {
	Count   int    `json:"count"`
	First   []Twin `json:"first"`    // the nearest in time
	IsWhole bool   `json:"complete"` // all messages since the conflict were compared

	since int64
}

// Twin is such a message.
type Twin struct {
	audit.Place
	ID   *string `json:"id"`
	Time *string `json:"time"`

	distance int64 // from the conflict, in milliseconds
}

func (e *Evidence) add(entry *audit.Entry, id *string) {
	distance := max(entry.Timestamp-e.since, e.since-entry.Timestamp)
	e.Count++
	if len(e.First) == maxTwins && distance >= e.First[maxTwins-1].distance {
		return
	}
	e.First = append(e.First, Twin{entry.Place(), idtext.Shortened(id), idtext.Time(entry.Timestamp), distance})
	slices.SortStableFunc(e.First, func(a, b Twin) int { return cmp.Compare(a.distance, b.distance) })
	e.First = e.First[:min(len(e.First), maxTwins)]
}

// String returns some indented lines.
func (e *Evidence) String() string {
	var b strings.Builder
	if e.Count > 0 {
		fmt.Fprintf(&b, "  It may have been sent again; its sender knows. Later messages with equal compared parts: %d\n", e.Count)
	}
	for _, twin := range e.First {
		fmt.Fprintf(&b, "    id %s, time %s, stored at %v\n", idtext.Shown(twin.ID), idtext.Shown(twin.Time), twin.Place)
	}
	switch {
	case !e.IsWhole:
		b.WriteString("  Some later messages may be gone, or can't be read. Look for it in your consumer's records, under any id.\n")
	case e.Count == 0:
		b.WriteString("  No later message in the topic has equal compared parts.\n")
	}
	return b.String()
}

// twinSearch fills in the Evidence of some conflicts.
type twinSearch struct {
	job      *Job
	compare  *identity.Identity
	ids      *idtext.Reader
	byValues map[uint64][]*Evidence
	earliest int64           // of the conflicts
	reached  map[int32]int64 // the highest timestamp so far, by partition
	unread   int64           // the time of the last message that can't be compared
}

func (j *Job) newTwinSearch(all []*Conflict) (*twinSearch, error) {
	s := &twinSearch{job: j, byValues: make(map[uint64][]*Evidence), reached: make(map[int32]int64), earliest: all[0].Later.since}
	for _, c := range all {
		s.byValues[c.read.values] = append(s.byValues[c.read.values], &c.Later)
		s.earliest = min(s.earliest, c.Later.since)
	}
	by, err := identity.Of(j.Rule.Parts)
	if err != nil {
		return nil, err
	}
	s.compare, err = identity.Of(j.Rule.Compare)
	if err != nil {
		return nil, err
	}
	s.ids, err = idtext.NewReader(by.Parts(), j.Topic.Name, j.Rule.Registry)
	return s, err
}

// see takes the topic's messages in their order. One in an open transaction counts, since it may still be committed.
func (s *twinSearch) see(ctx context.Context, e *audit.Entry) error {
	// Producers set the timestamps. So whatever follows a later message is later too, and one without a timestamp may be.
	at := max(s.reached[e.Partition], e.Timestamp)
	s.reached[e.Partition] = at
	if e.Timestamp < 0 {
		at = s.job.Now.UnixMilli()
	}
	if e.Aborted || at < s.earliest {
		return nil
	}
	record := e.Record()
	reader := identity.Reader{Registry: s.job.Rule.Registry, Topic: s.job.Topic.Name}
	values, err := reader.ReadByValue(ctx, s.compare, &record)
	if err != nil || values.Bytes == nil {
		s.unread = max(s.unread, at)
		return err
	}
	waiting := s.byValues[maphash.Bytes(seed, values.Bytes)]
	if waiting == nil {
		return nil
	}
	id, err := s.ids.Readable(ctx, &record)
	for _, evidence := range waiting {
		if at >= evidence.since {
			evidence.add(e, id)
		}
	}
	return err
}

// isWholeFor reports whether each message since a conflict was seen. oldest is that of originals.
func (s *twinSearch) isWholeFor(c *Conflict, oldest map[int32]int64) bool {
	topic := s.job.Topic
	if topic.Compacted() || topic.Moved() > 0 || c.IsLost || !c.read.isComparable() || s.unread >= c.Later.since {
		return false
	}
	return !slices.ContainsFunc(topic.Ranges, func(r audit.Range) bool {
		first, isDated := oldest[r.Partition]
		return !isDated || first >= c.Later.since
	})
}
