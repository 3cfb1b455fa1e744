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

// This file looks for signs that a skipped record was a new message, and warns the user. Its client has got a success, so nobody
// would notice the loss otherwise. It decides nothing.
//
// A conflict differs in content from its original. A retry counter is a header that counts attempts: a consumer may send a
// message again on purpose, and change only that header.

// checkSkipped warns if a skipped record of an acknowledged batch may be a new message: it has a retry counter, or Oncegate has
// no comparable digest of its original. It also offers all skipped records to the status page. written is as in CountSkipped.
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
			if isOffsetUnknown := r.Original.Offset < 0; isOffsetUnknown { // it may lie in this batch, which is stored now
				r.Original = rep.cfg.IDs.OriginalOf(batch, r.Index).Original
			}
			if !written[r.Index] && !yield(r) {
				return
			}
		}
	}
	if hasRepeats {
		rep.offerSample(&batch.Origin, batch.Raw, skipped, false) // the repeats that are no conflicts
	}
	if hasConflicts := batch.Verdict.Changed > 0; hasConflicts {
		rep.offerSample(&batch.Origin, batch.Raw, skipped, true) // the conflicts
	}
	if hasUncompared && !batch.Rule.KeepsConflicts { // otherwise dead letters keep them, as conflicts for the user to decide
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

// CountDeleted counts the skipped repeats whose originals Kafka has deleted, and gives a notice. The topic then holds no copy of
// such a message. It asks no broker, and uses the log start offsets that are known already.
func (rep *Reporter) CountDeleted(batch *idtable.Batch, written []bool) {
	var deleted int32
	var start int64                                                // the partition's log start offset; −1 if not known
	at := topics.Partition{Topic: batch.Producer.Topic, Index: -1} // no partition yet
	for r := range batch.Verdict.Repeats() {
		isOffsetUnknown := r.Original.Offset < 0
		if written[r.Index] || r.Conflicts || isOffsetUnknown {
			continue
		}
		if r.Original.Partition != at.Index { // the lookup takes a lock, so it is not repeated for the same partition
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

// checkObserved looks for new messages among the repeats that a rule has only observed, since enforcing it would skip them.
// It offers them to the status page for a comparison, and warns of retry counters. raw and decoded are the same batch.
func (rep *Reporter) checkObserved(of *idtable.Origin, raw []byte, decoded *records.Batch, id *records.Identity, repeats []ids.Repeat) {
	for _, conflicts := range []bool{false, true} {
		if slices.ContainsFunc(repeats, func(r ids.Repeat) bool { return r.Conflicts == conflicts }) {
			rep.offerSample(of, raw, slices.Values(repeats), conflicts)
		}
	}
	rep.noticeCounters(decoded, id, slices.DeleteFunc(decoded.Counters(id), func(c records.Counter) bool {
		_, isRepeat := slices.BinarySearchFunc(repeats, c.Record, func(r ids.Repeat, i int) int { return r.Index - i })
		return !isRepeat
	}))
}

// offerSample offers a batch to the status page, which later compares the skipped records with their originals, and shows how they
// differ. It offers the conflicts if conflicts is true, and otherwise the other repeats.
func (rep *Reporter) offerSample(of *idtable.Origin, raw []byte, skipped iter.Seq[ids.Repeat], conflicts bool) {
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

// noticeCounters warns that records with a known id have a header that looks like a retry counter. Such a record may be a new
// delivery, which the rule skips unless the header is part of the id. So the advice is to add it, unless its value is a time or a
// random id. That would give each true repeat a new id, so such a header gets noCounterAdvice.
func (rep *Reporter) noticeCounters(batch *records.Batch, id *records.Identity, counters []records.Counter) {
	var rec identity.Record
	var last []identity.Header
	for _, c := range counters {
		// A record with the same header names as the previous one is left out, since one notice is enough for both.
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

// candidateHeaders returns the headers that a user might add to a record's id: its first retry counter, and the sorted names of
// the others. It leaves out times, traces and random ids. With one of them in the id, each true repeat would be stored.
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

// counterAdvice returns the advice to add a retry counter to the id, with a list of the repeat's other headers. Two consumer groups
// can send the same count, so the id may need the group's header, too. The user must learn that now: once the counter is in the
// id, the notice ends. Without other headers it returns "", so that the notice keeps its usual advice.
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
