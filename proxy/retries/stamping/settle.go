package stamping

import (
	"time"

	"go.uber.org/zap"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// Stamped implements writer.Owner. Before a batch is sent, it records its stamp and where the log will have it: in the request,
// and in the journal. If the response is lost or Oncegate is killed, that is how the client's retry is recognised.
func (s *Step) Stamped(part *writer.Part) {
	p := part.Request
	if p.Acks0 || !s.cfg.Stamp { // a client with acks=0 never retries, so it needs no receipts
		return
	}
	st := &p.Stamps[part.Index]
	st.Slot = stamp.Slot(part.Stamp)
	st.Sent = true
	st.HasPreciseTimes = part.HasPreciseTimes() // if so, an equal timestamp proves a retry
	st.Location = receipts.Location{
		Before: part.Before, // how many records of other parts come before it in the joined batch
		Near:   part.Near,   // the offset at which a search for it begins
	}
	if s.cfg.Journal != nil {
		// After a kill, the next process may send the batch again only for a client on this machine. Another
		// client may come back through another Oncegate, and write newer values there.
		mayResend := s.client.Host == peer.Loopback && !s.client.SASLPassthrough.Load()
		at := journal.InChain(part.Before) // its position in the joined batch
		if !part.IsAlone {                 // it was joined with others, or follows batches that are still in flight
			at |= journal.Dependent
		}
		s.cfg.Receipts.Sending(&st.Batch, at, s.topicOf(part), time.Now().UnixMilli(), mayResend, part.Batch, part.Chunk)
	}
	// The client has gone, so it will miss the response, and its retry needs receipts now. Reading the records for them takes
	// time, but nobody waits for this connection's lock any more.
	if s.client.MissesRecorded.Load() {
		missed := s.missOne(p, part.Index)
		s.ReadMissed(missed)
	}
}

// topicOf returns how the journal names the topic of a part.
func (s *Step) topicOf(part *writer.Part) receipts.Topic {
	if part.To.TopicID == kafkaid.NoTopicID {
		return s.client.Topics.Describe([]byte(part.To.Name), part.To.TopicID)
	}
	return receipts.Topic{Name: part.To.Name, ID: part.To.TopicID}
}

// Unstamped implements writer.Owner.
func (s *Step) Unstamped(part *writer.Part) {
	if !part.Request.Acks0 {
		s.cfg.Receipts.Unstamped(&part.Request.Stamps[part.Index].Batch)
	}
}

// Settle records the writer's result for a batch, and sets the batch's response.
func (s *Step) Settle(part *writer.Part) {
	p, i := part.Request, part.Index
	b, st := &p.Batches[i], &p.Stamps[i]
	b.HasLocalResponse, b.Response = true, part.Response
	if part.Outcome != core.Stored {
		s.settleFailed(part)
		return
	}
	if part.StampRefusal != wire.None {
		s.stopStamping(produceerr.OfCode(part.StampRefusal).Cause, part.To.Topic)
	}
	offset := part.Response.BaseOffset
	if part.Origin != core.Filtered {
		s.watchAcknowledged(part)
	}
	if b.HasRule {
		s.noteLeft(part)
	}
	if part.Skipped < part.Header().RecordCount {
		s.acknowledge(st, part.WrittenAt, part.Batch)
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	switch {
	case st.Sent && part.Lowered:
		s.cfg.Receipts.StoredAtLeader(&st.Batch, searchFrom(part))
	case st.Sent:
		s.cfg.Receipts.RecordOutcome(&st.Batch, stamp.Stored, part.WrittenAt)
	}
	switch {
	case st.Claims == nil:
	case offset < 0:
		b.Response.BaseOffset = step.UnknownOffset
	default:
		b.Response.BaseOffset = s.cfg.Receipts.Offset(st.Claims, offset)
	}
}

// settleFailed does the work of Settle for a batch whose client gets no success.
func (s *Step) settleFailed(part *writer.Part) {
	p, i := part.Request, part.Index
	b, st := &p.Batches[i], &p.Stamps[i]
	s.conn.Lock()
	if st.Claims != nil && !part.AllFailed {
		b.Response = b.Response.Renumbered(step.IndexesOf(st.Claims, false))
	}
	switch {
	case !st.Sent:
	case st.InSlot && !part.Lost: // its write was answered, so a search need not wait for it
		st.Offset = st.Location.Near
	case st.InSlot:
	case part.Outcome == core.NotStored:
		s.cfg.Receipts.Refused(&st.Batch)
	default:
		s.cfg.Receipts.RecordOutcome(&st.Batch, stamp.Unknown, step.UnknownOffset)
	}
	missed := s.missOne(p, i)
	open := st.Copy
	s.conn.Unlock()
	s.ReadMissed(missed)
	if part.AllFailed && part.Outcome == core.InDoubt && open != nil {
		s.keepDoubt(st.Place, doubtOf(part, open), part, time.Now())
	}
	if part.AllFailed && part.Attempt != nil && open != nil { // otherwise the writer has gone on
		st.Location.IsClaimed = part.IsClaimed
		s.cfg.Receipts.SetLocation(open, st.Location)
		s.cfg.Receipts.KeepAttempt(open, part.Attempt)
	}
	if part.Origin != core.Filtered || part.AllFailed { // the filter's own errors are about the client's sequence numbers
		b.Response = s.forClient(b.Response, part.To)
	}
}

// forClient learns from an error, and returns what the client gets for it. The client knows nothing of stamps. So
// instead of an error about them, it gets a retriable error.
func (s *Step) forClient(a wire.PartitionResponse, to writer.Target) wire.PartitionResponse {
	switch m := produceerr.OfCode(a.ErrorCode); {
	case m.Cause == produceerr.NoTopic:
		s.client.TopicUnknown(&wire.ProduceResponsePartition{Topic: []byte(to.Name)})
	case m.AboutSequences():
		notice.ProducerIDRefused.Log(s.client.Log(), zap.Int16("code", a.ErrorCode))
		return step.Failure(wire.NotEnoughReplicas)
	}
	if a.Details != nil && a.Details.Brokers != nil {
		a.Details = s.withOwnAddresses(*a.Details)
	}
	return a
}

// withOwnAddresses replaces the brokers' addresses in the details of an error, or else removes them.
func (s *Step) withOwnAddresses(d wire.Details) *wire.Details {
	const withAddresses = 10 // the version of Produce
	response := wire.AppendResponse(make([]byte, frame.LengthPrefix), 0, &kmsg.ProduceResponse{Version: withAddresses, Brokers: d.Brokers})
	d.Brokers = nil
	response, err := s.Rewrite(withAddresses, response)
	if err != nil {
		return &d
	}
	if resp, err := wire.DecodeResponse(int16(kmsg.Produce), withAddresses, response[frame.LengthPrefix:]); err == nil {
		d.Brokers = resp.(*kmsg.ProduceResponse).Brokers
	}
	return &d
}

// stopStamping turns stamps off for the connection or the topic, after the broker has refused a batch with its stamp,
// and stored it without.
func (s *Step) stopStamping(cause produceerr.Cause, topic uint32) {
	switch cause {
	case produceerr.UserStamps:
		s.ask.StopStamping("they refuse batches with a producer id from this user")
	case produceerr.TopicStamps:
		s.client.Topics.RefuseStamps(topic)
		s.client.Notice(notices.Notice{Kind: notice.TopicRefusesStamps, Topic: s.client.Topics.NameOf(topic)})
	}
}
