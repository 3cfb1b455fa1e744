package idreport

import (
	"iter"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/printable"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// This file looks for signs that a skipped message was meant. It decides nothing.

// checkSkipped looks at the records of an acknowledged batch that were not written.
func (rep *Reporter) checkSkipped(batch *idtable.Batch, written []bool) {
	var hasRepeats, hasUncompared bool
	for r := range batch.Verdict.Repeats() {
		if own := &batch.Records[r.Index]; !written[r.Index] && !r.Conflicts {
			hasRepeats = true
			hasUncompared = hasUncompared || own.IsUncompared(r.Original)
		}
	}
	skipped := func(yield func(ids.Repeat) bool) {
		for r := range batch.Verdict.Repeats() {
			if r.Original.Offset < 0 { // the original may be in this batch, whose offset is known now
				r.Original = rep.cfg.IDs.RepeatOf(batch, r.Index).Original
			}
			if !written[r.Index] && !yield(r) {
				return
			}
		}
	}
	if hasRepeats {
		rep.sample(&batch.Origin, batch.Raw, skipped, false)
	}
	if batch.Verdict.Changed > 0 {
		rep.sample(&batch.Origin, batch.Raw, skipped, true)
	}
	if hasUncompared && !batch.Rule.KeepsConflicts { // otherwise they are open conflicts
		rep.client.Notice(notices.Notice{Kind: notice.RepeatUncompared, Topic: batch.Topic})
	}
	counters := slices.DeleteFunc(slices.Clone(batch.RetryCounters), func(c records.Counter) bool { return written[c.Record] })
	if len(counters) == 0 {
		return
	}
	if decoded, err := records.Open(batch.Raw); err == nil {
		defer decoded.Release()
		rep.noticeCounters(decoded, &batch.Identity, counters)
	}
}

// CountDeleted counts the skipped records whose originals lie before the start of their logs, as far as that is known.
func (rep *Reporter) CountDeleted(batch *idtable.Batch, written []bool) {
	var deleted int32
	var start int64
	at := topics.Partition{Topic: batch.Producer.Topic, Index: -1}
	for r := range batch.Verdict.Repeats() {
		if written[r.Index] || r.Conflicts || r.Original.Offset < 0 {
			continue
		}
		if r.Original.Partition != at.Index {
			at.Index = r.Original.Partition
			rep.client.Topics.WithLog(at, func(l *topics.Log) { start = l.Start })
		}
		if r.Original.Offset < start {
			deleted++
		}
	}
	if deleted > 0 {
		rep.client.CountException(counts.Deleted, []byte(batch.Topic), batch.TopicID, deleted)
	}
}

// checkObserved is checkSkipped for a rule that only observes. raw and decoded are the same batch.
func (rep *Reporter) checkObserved(of *idtable.Origin, raw []byte, decoded *records.Batch, id *records.Identity, repeats []ids.Repeat) {
	for _, conflicts := range []bool{false, true} {
		if slices.ContainsFunc(repeats, func(r ids.Repeat) bool { return r.Conflicts == conflicts }) {
			rep.sample(of, raw, slices.Values(repeats), conflicts)
		}
	}
	rep.noticeCounters(decoded, id, slices.DeleteFunc(decoded.Counters(id), func(c records.Counter) bool {
		_, isRepeat := slices.BinarySearchFunc(repeats, c.Record, func(r ids.Repeat, i int) int { return r.Index - i })
		return !isRepeat
	}))
}

// sample offers a batch's conflicts, or its other repeats, to the status page. That finds out how they differ.
func (rep *Reporter) sample(of *idtable.Origin, raw []byte, skipped iter.Seq[ids.Repeat], conflicts bool) {
	to := &rep.client.Counts().RepeatSamples
	if conflicts {
		to = &rep.client.Counts().ConflictSamples
	}
	to.Offer(raw, func() counts.Sample {
		name := of.Rule.Name()
		s := counts.Sample{TopicID: of.TopicID, Identity: name.Kind + name.Rest, Comparison: of.Rule.Comparison(), IsObserved: of.Rule.Observe}
		s.Rule, s.Topic = rep.cfg.Stats.Rules.Of(name).Name, of.Topic
		for r := range skipped {
			if r.Conflicts == conflicts {
				s.Skips = append(s.Skips, counts.Skip{Record: r.Index, Partition: r.Original.Partition, Offset: r.Original.Offset})
			}
		}
		return s
	})
}

// noticeCounters gives a notice about the headers that look like retry counters, on records whose ids are stored already.
func (rep *Reporter) noticeCounters(batch *records.Batch, id *records.Identity, counters []records.Counter) {
	var rec identity.Record
	var last []identity.Header
	for _, c := range counters {
		if !batch.Record(c.Record, &rec) || slices.EqualFunc(rec.Headers, last, haveOneName) {
			continue
		}
		last = append(last[:0], rec.Headers...)
		n := notices.Notice{Kind: notice.RetryCounter, Topic: id.Topic, Detail: c.Header, Remedy: noCounterAdvice}
		if counter, others := candidateHeaders(&rec, id); counter != "" {
			n.Detail, n.Remedy = counter, counterAdvice(others)
		}
		rep.client.Notice(n)
	}
}

const noCounterAdvice = "a time or a random id must not be part of the id; unless these are true repeats, " +
	"count the attempts in the header oncegate-again (docs/reference/rules.md#what-may-join-an-id)"

func haveOneName(a, b identity.Header) bool { return string(a.Name) == string(b.Name) }

// candidateHeaders returns the headers that a user might add to a record's id. A time, a trace or a random id is none of them:
// with it, each true repeat would be stored.
func candidateHeaders(rec *identity.Record, id *records.Identity) (counter string, others []string) {
	for _, h := range rec.Headers {
		switch name := string(h.Name); {
		case name == counter, records.IsInID(id, name), fields.IsNoise(h, rec.Timestamp):
		case counter == "" && records.CountsRetries(name, h.Value):
			counter = name
		default:
			others = append(others, fields.Short(printable.Text(name)))
		}
	}
	slices.Sort(others)
	return counter, slices.Compact(others)
}

// counterAdvice names a repeat's other headers. A counter alone may not be enough, and once it is in the id, this notice ends.
func counterAdvice(others []string) string {
	const maxNamed = 30
	if len(others) == 0 {
		return ""
	}
	if len(others) > maxNamed {
		others = append(others[:maxNamed], "…")
	}
	return notice.RetryCounter.Remedy + "; with it, add any that names a consumer group; the other headers are: " + strings.Join(others, ", ")
}
