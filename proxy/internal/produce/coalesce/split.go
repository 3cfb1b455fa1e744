package coalesce

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/joinplan"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/topics"
)

// split gives each part of a group's batches its response. It returns the response frames for the oldest
// requests, as far as these are complete now.
func (w *waiting) split(p *step.Request, sent joinplan.Group, response []byte) (frames []byte, err error) {
	resp, err := wire.DecodeResponse(int16(kmsg.Produce), p.Version, slices.Clone(response[frame.LengthPrefix:]))
	if err != nil {
		return nil, &step.ProtocolError{Fault: "the broker's answer can't be read: " + err.Error()}
	}
	responses := responsesIn(resp.(*kmsg.ProduceResponse))
	for i, parts := range sent {
		m, at := w.of(parts[0])
		part, j := &m.view.Partitions[at], p.Group.Joined[i]
		a, ok := responses[place{topicOf(part), part.Index}]
		if !ok {
			a = step.Failure(wire.RequestTimedOut)
		}
		action := cmp.Or(j.Action, joinplan.After(a.ErrorCode, len(parts)))
		switch {
		case action == joinplan.Respond:
			action.Apply(w.batches, parts)
			w.respondToParts(parts, a, &p.Batches[i], j)
		case j.Action == joinplan.Respond && part.Batch.ProducerID < 0 && (a.ErrorCode == wire.InvalidRecord || a.ErrorCode == wire.InvalidTimestamp):
			w.refuse(parts, a, &p.Batches[i], j)
		default:
			action.Apply(w.batches, parts)
			w.noteRefusal(a.ErrorCode, parts)
		}
	}
	for ; w.done < len(w.requests); w.done++ {
		m := w.requests[w.done]
		if m.Responses == nil || slices.Contains(m.Responses, nil) {
			break
		}
		start := len(frames)
		frames = m.view.AppendResponse(append(frames, 0, 0, 0, 0), func(i int) wire.PartitionResponse { return *m.Responses[i] })
		frame.SetLength(frames[start:])
	}
	return frames, nil
}

// refuse handles a response that calls some records of the joined batch b invalid.
func (w *waiting) refuse(parts []int, a wire.PartitionResponse, b *step.Batch, j *step.Joined) {
	r := joinplan.Refusal{Serial: w.serial}
	if a.Details != nil && a.Details.Partition != nil {
		for _, e := range a.Details.Partition.ErrorRecords {
			r.Records = append(r.Records, e.RelativeOffset)
		}
	}
	blamed := r.Apply(w.batches, parts)
	first := int32(0)
	for n, batch := range parts {
		if len(blamed) > 0 && blamed[0] == batch {
			blamed = blamed[1:]
			w.respondToPart(batch, a.ForRecords(first, j.Counts[n]), b, j, n)
		}
		first += j.Counts[n]
	}
}

// noteRefusal learns a topic's size limit from an error, since not every user may ask for that limit.
func (w *waiting) noteRefusal(code int16, parts []int) {
	if code != wire.MessageTooLarge && code != wire.RecordListTooLarge {
		return
	}
	size := 0
	for _, i := range parts {
		size += w.batches[i].Bytes
	}
	if w.tooLarge == nil || len(w.tooLarge) >= maxTopics {
		w.tooLarge = make(map[topic]int)
	}
	m, i := w.of(parts[0])
	w.tooLarge[topicOf(&m.view.Partitions[i])] = size
	for n := range w.batches {
		if b := &w.batches[n]; b.Place == w.batches[parts[0]].Place {
			b.MaxBytes = size / 2
		}
	}
}

// responsesIn returns the response for each partition in r.
func responsesIn(r *kmsg.ProduceResponse) map[place]wire.PartitionResponse {
	all := make(map[place]wire.PartitionResponse)
	for _, t := range r.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			a := wire.PartitionResponse{ErrorCode: p.ErrorCode, BaseOffset: p.BaseOffset, LogAppendTime: p.LogAppendTime, LogStartOffset: p.LogStartOffset}
			if p.ErrorCode != wire.None || r.ThrottleMillis > 0 || p.UnknownTags.Len() > 0 {
				a.Details = &wire.Details{Partition: p, Brokers: r.Brokers, ThrottleMillis: r.ThrottleMillis}
			}
			all[place{topic{t.Topic, t.TopicID}, p.Partition}] = a
		}
	}
	return all
}

// respondToParts gives each part of the joined batch b its share of the response.
func (w *waiting) respondToParts(parts []int, a wire.PartitionResponse, b *step.Batch, j *step.Joined) {
	w.Client.Common.Stats.Keyless.Add(uint64(j.Keyless))
	for n, batch := range parts {
		w.respondToPart(batch, a, b, j, n)
		if a.ErrorCode == wire.None && a.BaseOffset >= 0 {
			a.BaseOffset += int64(j.Counts[n])
		}
	}
}

// respondToPart gives part n of the joined batch b its share of the response, and counts it.
func (w *waiting) respondToPart(batch int, a wire.PartitionResponse, b *step.Batch, j *step.Joined, n int) {
	m, i := w.of(batch)
	part, counters := &m.view.Partitions[i], w.Client.Common.Stats
	known := j.Known != nil && j.Known[n]
	if a.ErrorCode == wire.None && j.Offsets != nil {
		a.BaseOffset = j.Offsets[n]
		if known && len(j.Counts) > 1 {
			a.LogAppendTime = w.appendTime(part, a.BaseOffset)
		}
	}
	m.setResponse(i, a)
	if m.view.Acks != 0 {
		w.Client.CountOffset(&a, part)
	}
	switch {
	case j.Forwarded:
	case b.Disposition == step.Local || known:
		w.Client.CountLocalResponse(&step.Batch{Response: a, Written: !known}, part)
	case a.ErrorCode != wire.None:
		counters.Clients.Failed(w.Client.Name(), a.ErrorCode)
		fallthrough
	default:
		counters.Stamped.Add(1)
	}
}

func (m *member) setResponse(i int, a wire.PartitionResponse) {
	if m.Responses == nil {
		m.Responses = make([]*wire.PartitionResponse, len(m.view.Partitions))
	}
	m.Responses[i] = &a
}

// appendTime returns a record's log append time, or step.UnknownTimestamp if it has none or that is unknown.
func (w *waiting) appendTime(part *wire.ProducePartition, offset int64) int64 {
	at := int64(step.UnknownTimestamp)
	w.Client.Topics.WithLog(topics.Partition{Topic: w.Client.Topics.Known(part.Topic, part.TopicID), Index: part.Index}, func(l *topics.Log) {
		if l.Clock != topics.CreateTime {
			at = l.TimeOf(offset)
		}
	})
	return at
}

// splitAcks0 records the result for each part of a group with acks=0. There is no response to split.
func (w *waiting) splitAcks0(g *step.Group, sent joinplan.Group) {
	for i, parts := range sent {
		j := g.Joined[i]
		j.Action.Apply(w.batches, parts)
		if j.Action != joinplan.Respond {
			w.noteRefusal(j.Code, parts)
			continue
		}
		w.respondToParts(parts, step.Failure(wire.None), new(step.Batch), j)
	}
}
