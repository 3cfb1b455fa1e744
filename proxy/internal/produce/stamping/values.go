package stamping

import (
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// A newer value of a record key ends the receipts for the older ones.

// ReplaceValues tells the core that batch i is written without a stamp. Its records may replace older values
// of their record keys. Usually no copy is open, and then it only reads a counter.
func (s *Step) ReplaceValues(i int) {
	part, receipts := &s.view.Partitions[i], s.cfg.Receipts
	if s.writer.Plain() { // the client may have just closed a connection with stamped batches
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

// replaceOlder ends the receipts for older values of the same record keys. It first waits until the open
// copies of closed connections and of an earlier process are known.
func (s *Step) replaceOlder(at stamp.Place, digests []stamp.Record) {
	timer := time.NewTimer(s.cfg.GiveUp)
	defer timer.Stop()
	for !s.client.Disconnected.Load() {
		changed := s.cfg.Receipts.PendingChange(at)
		if changed == nil {
			break
		}
		if err := s.conn.Wait(changed, timer.C); err != nil {
			break
		}
	}
	s.cfg.Receipts.Replace(at, digests)
}

// acknowledge ends the receipts for older values of the record keys in batch i. The client is about to get a
// success for the new values. Usually no copy is open, and then it returns at once.
func (s *Step) acknowledge(p *step.Request, i int, offset int64) {
	st := &p.Stamps[i]
	if s.client.Disconnected.Load() || !s.cfg.Receipts.MayHaveRetries(st.Place) {
		return
	}
	sent := st.Records
	if sent == nil {
		sent = s.digestsOfSent(p, i)
	}
	if sent == nil || offset < 0 { // the batch may be stored after any open copy
		s.cfg.Receipts.Replace(st.Place, sent)
		return
	}
	s.conn.Lock()
	claims := st.Claims
	s.conn.Unlock()
	s.cfg.Receipts.Acknowledge(st.Place, sent, offset, claims...)
}
