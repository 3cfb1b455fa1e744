package stamping

import (
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// A newer value of a record key ends the receipts for the older ones.

// ReplaceValues tells the core that batch i is written without a stamp, so that it may replace
// older values of its keys. Usually nothing is open, and this costs only a look at a counter.
func (s *Step) ReplaceValues(i int) {
	part, receipts := &s.view.Partitions[i], s.cfg.Receipts
	if s.writer.Plain() { // it may have closed such a connection just now
		s.cfg.Ends.Look()
	}
	if receipts.Empty() || part.Problem != wire.BatchOK && part.Problem != wire.BatchOldMagic {
		return
	}
	at := stamp.Place{Client: s.client.Digest(), Topic: s.client.Topics.Known(part.Topic, part.TopicID), Partition: part.Index}
	if at.Topic == 0 || !receipts.MayHaveRetries(at) {
		return
	}
	digests, _ := receipts.Digest(s.view.RecordsOf(i)) // nil if it can't be read
	s.replaceOlder(at, digests)
}

// replaceOlder ends the receipts for older values of the records' keys. It waits until it is known
// what an ended connection, or an earlier process, has left open.
func (s *Step) replaceOlder(at stamp.Place, digests []stamp.Record) {
	timer := time.NewTimer(s.cfg.GiveUp)
	defer timer.Stop()
	for !s.client.Gone.Load() {
		changed := s.cfg.Receipts.PendingChange(at)
		if changed == nil || s.conn.Wait(changed, timer.C) != nil {
			break
		}
	}
	s.cfg.Receipts.Replace(at, digests)
}

// acknowledge ends the receipts for older values of the keys in batch i. Its client is about
// to get a success for the new ones. Usually nothing is open, and this costs nothing.
func (s *Step) acknowledge(p *step.Request, i int, offset int64) {
	st := &p.Stamps[i]
	if s.client.Gone.Load() || !s.cfg.Receipts.MayHaveRetries(st.Place) {
		return
	}
	sent := st.Records
	if sent == nil && s.sent.ReadOnce(p.Frame) == nil {
		sent, _ = s.cfg.Receipts.Digest(s.sent.RecordsOf(i)) // nil if it can't be read
	}
	if sent == nil || offset < 0 { // it may lie behind any open value
		s.cfg.Receipts.Replace(st.Place, sent)
		return
	}
	s.conn.Lock()
	claims := st.Claims
	s.conn.Unlock()
	s.cfg.Receipts.Acknowledge(st.Place, sent, offset, claims...)
}
