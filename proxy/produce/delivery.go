package produce

import (
	"github.com/oncegate/oncegate/proxy/retries/stamping"
	"github.com/oncegate/oncegate/proxy/step"
)

// Only stamping needs to know which responses have reached the client. So these methods call that step,
// which explains them. For Queueing, Queued, Miss, ClientGone and before a delivery, the connection is locked.

// Missed is the result of Queued and Miss. The caller must pass it to ReadMissed.
type Missed = stamping.Missed

// Queueing is called just before p goes upstream. After an error, p must not be sent.
func (s *Pipeline) Queueing(p *step.Request) error { return s.stamping.Queueing(p) }

// Queued is called when p has entered the queue. The lock must not be released between Queueing and Queued.
func (s *Pipeline) Queued(p *step.Request) Missed { return s.stamping.Queued(p) }

// CarrierOf is called before Queueing, without the lock.
func (s *Pipeline) CarrierOf(p *step.Request) (carrier *step.Client, mayWait bool) {
	return s.stamping.CarrierOf(p)
}

// IsCarriedBy is called with the carrier's lock.
func (s *Pipeline) IsCarriedBy(carrier *Pipeline) bool {
	return s.stamping.IsCarriedBy(&carrier.stamping)
}

// MoveTo is called instead of Queueing and Queued. The carrier stays locked from IsCarriedBy until p is in its queue.
func (s *Pipeline) MoveTo(carrier *Pipeline, p *step.Request) {
	s.stamping.MoveTo(&carrier.stamping, p)
}

// BeforeDelivery is called before the response to p is written, if there is a journal.
func (s *Pipeline) BeforeDelivery(p *step.Request) { s.stamping.BeforeDelivery(p) }

// Delivered is called when the response to p has arrived, or may have.
func (s *Pipeline) Delivered(p *step.Request) { s.stamping.Delivered(p) }

// BeginDisconnect is called before the responses that the client has missed are recorded. Call ended
// afterwards.
func (s *Pipeline) BeginDisconnect() (ended func()) { return s.stamping.BeginDisconnect() }

// Miss is called if the client surely gets no response to p.
func (s *Pipeline) Miss(p *step.Request, all Missed) Missed { return s.stamping.Miss(p, all) }

// ClientGone is called when the client has gone. The lock must not be released between Miss and ClientGone.
func (s *Pipeline) ClientGone() { s.stamping.ClientGone() }

// NoteClosed makes the client's other connections wait for this one's unread requests.
func (s *Pipeline) NoteClosed(isDirect bool) { s.stamping.NoteClosed(isDirect) }

// ReadMissed is called after the connection is unlocked.
func (s *Pipeline) ReadMissed(all Missed) { s.stamping.ReadMissed(all) }

// NoteBacklog is called once a second, with whether unread requests may hide the end of the connection.
func (s *Pipeline) NoteBacklog(has bool) { s.stamping.NoteBacklog(has) }
