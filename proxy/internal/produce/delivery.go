package produce

import (
	"github.com/oncegate/oncegate/proxy/internal/produce/stamping"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// What has reached the client matters only for stamped batches. So these methods hand it on to that
// step, which explains them. For Queueing, Queued, Telling, Miss and ReturnClaims, the connection is locked.

// Missed is what Queued and Miss return, and ReadMissed must get.
type Missed = stamping.Missed

// Queueing is called just before p goes upstream. After an error it must not.
func (s *Pipeline) Queueing(p *step.Request) error { return s.stamping.Queueing(p) }

// Queued is called when p has entered the queue, under the same hold of the lock as Queueing.
func (s *Pipeline) Queued(p *step.Request) Missed { return s.stamping.Queued(p) }

// Telling is called before the answer to p is written, if there is a journal.
func (s *Pipeline) Telling(p *step.Request) { s.stamping.BeforeDelivery(p) }

// Told is called when the answer to p has arrived, or may have.
func (s *Pipeline) Told(p *step.Request) { s.stamping.Delivered(p) }

// Ending is called before it is noted which answers the client has missed, and ended afterwards.
func (s *Pipeline) Ending() (ended func()) { return s.stamping.BeginDisconnect() }

// Miss is called if the client surely gets no answer to p.
func (s *Pipeline) Miss(p *step.Request, all Missed) Missed { return s.stamping.Miss(p, all) }

// ReturnClaims is called when the client has gone, under the same hold of the lock as Miss.
func (s *Pipeline) ReturnClaims() { s.stamping.ReturnClaims() }

// ReadMissed is called after the connection is unlocked.
func (s *Pipeline) ReadMissed(all Missed) { s.stamping.ReadMissed(all) }
