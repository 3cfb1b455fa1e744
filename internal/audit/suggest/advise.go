package suggest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/report/notice"
)

const (
	day       = 24 * time.Hour
	maxWindow = 3650 * day // the longest that a rule can have
)

// advise puts the results of the trials into words.
func (j *judge) advise(window time.Duration) *Advice {
	a := j.advice
	a.Lookalikes = j.lookalikes()
	for i, t := range j.fit {
		if s := j.suggestion(t, window); i == 0 {
			a.Suggestion = &s
		} else {
			a.Others = append(a.Others, s)
		}
	}
	for _, t := range j.conflicting {
		if t.distinct > 1 { // nobody mistakes a constant for an id
			a.Warnings = append(a.Warnings, Warning{
				Identity:  t.identity(),
				WouldLose: t.conflicts,
				Example:   t.example,
				DifferIn:  t.differences.Parts(fields.InMore),
			})
		}
	}
	j.addNotes()
	return a
}

func (j *judge) suggestion(t *trial, window time.Duration) Suggestion {
	s := Suggestion{
		Identity:        t.identity(),
		WithID:          t.covered,
		Duplicates:      t.stopped,
		RepeatsDifferIn: t.harmless.Parts(fields.InTimes),
		Doubts:          j.doubts(t),
		deadLetter:      deadLetterOf(j.Topic),
	}
	options := ""
	if len(t.apart) > 0 {
		longest := t.apart[len(t.apart)-1]
		within, _ := slices.BinarySearch(t.apart, window.Milliseconds())
		s.Apart = &Apart{Median: t.apart[len(t.apart)/2], Max: longest, BeyondWindow: len(t.apart) - within}
		if s.Apart.BeyondWindow > 0 {
			s.Window = windowFor(longest)
			options = " window=" + s.Window
		}
	}
	j.addComparison(&s, t)
	if s.Ignore != "" {
		options += " ignore=" + s.Ignore
	}
	if s.Compare != "" {
		options += " compare=" + s.Compare
	}
	// While there is a doubt, enforce is printed only with a dead-letter topic.
	s.Sure = len(s.Doubts) == 0
	mode := "observe"
	if s.Sure {
		mode = "enforce"
	}
	s.Rule = fmt.Sprintf("%s %s %s%s", j.Topic, s.Identity, mode, options)
	s.WithDeadLetter = fmt.Sprintf("%s %s enforce%s dead-letter=%s", j.Topic, s.Identity, options, s.deadLetter)
	return s
}

// addComparison says what may differ in a true repeat: what the repeats have changed, and without any repeat, each time that may be
// one of sending. It prefers ignore=, under which a field that is added later counts.
func (j *judge) addComparison(s *Suggestion, t *trial) {
	if t.withContent { // such a rule has no conflicts
		return
	}
	changing := maps.Clone(t.harmless)
	for _, f := range t.renewed {
		changing[f.Part] = fields.InTimes
	}
	var untried []string
	for _, f := range j.all {
		if t.repeats == 0 && f.role == roleTime && f.Kind != identity.KindHeader && f.distinct > 0 && !f.IsDue() {
			untried = append(untried, f.Part)
			changing[f.Part] = fields.InTimes
		}
	}
	if !changing.InContent() {
		return
	}
	var err error
	if s.Ignore = j.Unsteady(identity.Comparison{}, changing); s.Ignore == "" {
		s.Compare, err = j.Steady(t.parts(), changing)
	}
	if err == nil && s.Ignore == "" && s.Compare == "" {
		err = errors.New("no field beside the id stays the same")
	}
	switch {
	case err != nil:
		s.lacksCompare = true
		s.Doubts = append(s.Doubts, Remark{"no_compare", err.Error() + ", so the rule has no compare=, and a repeat with a new time counts as a conflict; " +
			"if you choose fields yourself, a message that differs only in others counts as a repeat"})
	case len(untried) > 0:
		s.Doubts = append(s.Doubts, Remark{"ignored_time", "the rule does not compare " + fields.Some(untried) + ", since a repeat may have a new time; " +
			"let it compare each time that can tell two messages apart, or the second is lost"})
	}
}

// deadLetterOf returns a name for a topic's dead-letter topic.
func deadLetterOf(topic string) string {
	const maxTopicName, suffix = 249, "-skipped"
	return topic[:min(len(topic), maxTopicName-len(suffix))] + suffix
}

// windowFor returns a window that is about twice as long as ms milliseconds.
func windowFor(ms int64) string {
	twice := 2 * time.Duration(min(ms, maxWindow.Milliseconds()/2)) * time.Millisecond
	if twice <= day {
		return fmt.Sprintf("%dh", max(1, (twice+time.Hour-1)/time.Hour))
	}
	return fmt.Sprintf("%dd", (twice+day-1)/day)
}

// doubts returns what the sample can't show, and the user has to know.
func (j *judge) doubts(t *trial) []Remark {
	all := []Remark{}
	doubt := func(yes bool, code, format string, args ...any) {
		if yes {
			all = append(all, Remark{code, fmt.Sprintf(format, args...)})
		}
	}
	id := fields.Short(t.id.Part)
	if f := j.fresh; f != nil && f.stable != nil {
		doubt(true, "may_be_duplicates", "nothing shows whether %s is new at each attempt; look at the program that sends it", fields.Short(f.Part))
	}
	doubt(t.unequal > 0, "repeats_differ", "repeats that differ from their originals in %s: %d; if that makes them messages of their own, they are lost",
		fields.Some(t.harmless.Parts(fields.InTimes)), t.unequal)
	counters := partsOf(t.changing(j.choose(maxSingles, (*field).mayCountAttempts, (*field).rank)))
	doubt(len(counters) > 0, "counted_retries", "if a consumer sends messages again and counts that in %s, its retries are lost; then add the counter to the id, %s",
		fields.Some(counters), notice.OnlyIfKept)
	doubt(t.repeats == 0, "no_duplicates", "none of the %d records that were read repeats an id, so nothing shows that a message keeps it when it is sent again; "+
		"to count in the whole topic, run audit with --by and this identity", len(j.Rows))
	doubt(j.isCompacted(), "compacted", "compaction may have removed updates that have the same %s; enforce would lose such updates", id)
	doubt(j.Cleanup == "", "cleanup_unknown", "the topic may be compacted, and updates that have the same %s may be gone", id)
	switch {
	case t.withContent:
		doubt(true, "shared", "some messages share their %s with another; +content keeps them apart, but also stores a repeat that differs", id)
	case t.signs != nil:
		doubt(true, "marks", "messages with one %s differ in %s, as if sent again on purpose; keep such a counter in the id, %s: "+
			"with a sender's or a mesh's count of its own attempts, duplicates are stored", id, fields.Some(partsOf(t.signs)), notice.OnlyIfKept)
	case t.second != nil:
		doubt(true, "meaning", "if two messages can have the same %s and the same %s, the second is lost", id, fields.Short(t.second.Part))
	default:
		doubt(!t.id.role.namesMessage(), "meaning", "if a later message can have the same %s, such as an update, it is lost; %[1]s+content keeps them apart, but also stores a repeat that differs", id)
		doubt(j.mayNameRequest(t), "request", "%s may be the id of a request; if one request can cause several events, all but the first are lost", id)
		doubt(t.id.shape != fields.Random && t.id.role != roleDeclared, "not_random",
			"%s is not random; if it starts again, or each producer counts for itself, messages are lost", id)
	}
	doubt(t.repeats*2 > t.covered, "mostly_duplicates", "most records would be skipped: %d of %d", t.repeats, t.covered)
	doubt(t.repeats > t.stopped, "transactions", "duplicates in transactions, to which no rule applies: %d", t.repeats-t.stopped)
	doubt(!j.coversAll(t), "missing", "records without this id, which a rule does not protect: %d", j.withValue-t.withValue)
	tombstones := len(j.Rows) - j.withValue - (t.covered - t.withValue)
	doubt(tombstones > 0, "tombstones", "tombstones without this id: %d; if one is sent again it is stored, and so are the repeats after it", tombstones)
	doubt(t.distinct < manyMessages, "few", "%d messages are a small sample", t.distinct)
	return all
}

// mayNameRequest reports whether only a name speaks for an id that usually belongs to a request. Equal repeats don't bear such
// an id out if another id has them too, or if the events have a type, so that a request may cause one of each. And if
// repeats are common, they may be the equal events of one request.
func (j *judge) mayNameRequest(t *trial) bool {
	if !isOfRequest(t.id) {
		return false
	}
	twins := j.Twins(t.id.Column)
	hasRival := slices.ContainsFunc(j.fit, func(other *trial) bool { return !slices.Contains(twins, other.id.Column) })
	hasType := slices.ContainsFunc(j.all, func(f field) bool { return f.role == roleKind })
	return t.repeats == 0 || hasRival || hasType || t.repeats*4 > t.covered
}

func (j *judge) addNotes() {
	a := j.advice
	note := func(yes bool, format string, args ...any) {
		if yes {
			a.Notes = append(a.Notes, fmt.Sprintf(format, args...))
		}
	}
	switch {
	case a.Suggestion != nil:
		deliveries := j.newDeliveries(j.fit[0])
		note(deliveries > 0, "new deliveries, with a known id but other delivery headers: %d; %s", deliveries, match.IfMarksWereCopied)
	case len(j.Rows) == 0:
		a.NoRule = &Remark{"empty", "there are no records to look at"}
	case j.contents < minMessages && len(j.Rows) < manyMessages:
		a.NoRule = &Remark{"few", fmt.Sprintf("there are too few records to tell; it takes %d different ones", minMessages)}
	default:
		a.NoRule = &Remark{"no_candidate", "the sample shows no header, record key or field to be the id of a message; the best remedy is that producers send one"}
	}
	equal := len(j.Rows) - j.contents
	note(a.Suggestion == nil && equal > 0 && !j.isCompacted(),
		"records with the record key and value of an earlier one: %d; if equal messages are never meant, a rule by content stops them", equal)
	note(a.Sampled, "this is a sample from the partitions' ends: older records, and repeats that lie further apart, were not seen; --sample and --memory make it larger, and --by IDENTITY reads everything")
	note(j.isDebezium(), "these look like Debezium's change events: a row has many, and several rows can share one position in the log; the manual has a recipe for them, from PostgreSQL and from MySQL")
	note(j.Column("json:headers.task") != nil && j.Column("json:properties.delivery_tag") != nil,
		"these look like Celery's tasks, which keep their id when they are retried or replaced; take the id from docs/recipes.md#celery")
	note(j.opaque > 0, "values that begin like those of a Schema Registry: %d; if they are Avro, set SCHEMA_REGISTRY_URL to see their fields", j.opaque)
	note(j.large > 0, "values larger than %d MiB, whose fields were not looked at: %d; a rule can still read an id there, so try one with --by json:PATH", identity.MaxListedValue>>20, j.large)
	note(j.uncommitted > 0, "records of aborted or open transactions, which were not looked at: %d", j.uncommitted)
	note(j.isCompacted(), "the topic is compacted: duplicates and updates may be gone already")
	note(j.Cleanup == "", "the topic's cleanup.policy is unknown (permission DescribeConfigs is missing): if it is compacted, a field may be unique only because its updates are gone")
}
