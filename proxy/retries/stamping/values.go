package stamping

import (
	"time"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
)

// A newer value of a record key ends the receipts for the older ones.

// ReplaceValues is called before batch i is written by another step, or unprotected. Its records may replace older
// values of their record keys. So it waits for the writer, and tells the core.
func (s *Step) ReplaceValues(i int) {
	s.awaitWriter(i)
	s.replaceValues(i)
}

// awaitWriter waits until the writer has answered the earlier batches for the partition of batch i. The batches in
// doubt there are not finished any more, since they would come after it.
func (s *Step) awaitWriter(i int) {
	if !s.set.IsUsed() && s.cfg.Doubts.IsEmpty() {
		return
	}
	part := &s.view.Partitions[i]
	at := topics.Partition{Topic: s.client.Topics.Known(part.Topic, part.TopicID), Index: part.Index}
	_ = s.set.AwaitAnswers(s.set.Find(at)) // if the connection has ended, the batch is not written either
	s.cfg.Doubts.overtake(stamp.Place{Client: s.client.Digest(), Topic: at.Topic, Partition: at.Index})
}

// replaceValues ends the receipts for older values. Usually no copy is open, and then it only reads a counter.
func (s *Step) replaceValues(i int) {
	part, receipts := &s.view.Partitions[i], s.cfg.Receipts
	if s.identity.Plain() { // the client may have just closed a connection with stamped batches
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

// acknowledge ends the receipts for older values of the record keys in a batch. The client is about to get a
// success for the new values. Usually no copy is open, and then it returns at once.
func (s *Step) acknowledge(st *step.Stamp, offset int64, batch []byte) {
	if s.client.Disconnected.Load() || !s.cfg.Receipts.MayHaveRetries(st.Place) {
		return
	}
	s.conn.Lock()
	sent, claims := st.Records, st.Claims
	s.conn.Unlock()
	if sent == nil {
		sent, _ = s.cfg.Receipts.Digest(batch) // nil if it can't be read
	}
	if sent == nil || offset < 0 { // the batch may be stored after any open copy
		s.cfg.Receipts.Replace(st.Place, sent)
		return
	}
	s.cfg.Receipts.Acknowledge(st.Place, sent, offset, claims...)
}
