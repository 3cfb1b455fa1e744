package receipts

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/journal"
	"github.com/oncegate/oncegate/internal/kafkaerr"
	"github.com/oncegate/oncegate/internal/kafkalog"
	"github.com/oncegate/oncegate/internal/resolver"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/resolve"
	"github.com/oncegate/oncegate/upstream"
)

// Left holds the batches that were in flight when an earlier process was killed, in their order.
type Left map[stamp.Place][]Unread

// Recover opens a copy for each batch that an earlier process has left in the journal. It must run
// before any client is served. handle returns the handle of a topic.
//
// The caller must pass the result to SendAgain. Until then, new batches of the same clients for the
// same partitions wait: an old value must not land behind a newer one.
func (r *Table) Recover(handle func(Topic) uint32) Left {
	if r.cfg.Journal == nil || len(r.cfg.Journal.Left) == 0 {
		return nil
	}
	left := make(Left)
	for _, n := range r.cfg.Journal.Left {
		topic := Topic{strings.TrimRight(string(n.Topic[:]), "\x00"), n.TopicID, n.Cluster}
		at := stamp.Place{Client: string(n.Client[:]), Topic: handle(topic), Partition: n.Partition}
		if r.cfg.Dialer != nil {
			r.cfg.Dialer.Left(n.Slot.ProducerID, topic.Name, n.Partition, firstTimestamp(n))
		}
		r.change(func(t *stamp.Table) {
			c := t.Open(at, n.Slot, stamp.Unknown, unknownOffset, n.At)
			if offset, ok := n.Stored(); ok {
				t.Learn(c, stamp.Stored, offset)
				n.Wait()
			}
			if n.InFlight() {
				left[at] = append(left[at], Unread{copy: c, topic: topic, note: n})
			} else {
				r.restore(t, c, n)
			}
		})
	}
	r.Sweep(time.Now())
	r.cfg.Log.Info("restored batches from STATE_DIR that clients may still send again", zap.Int("batches", len(r.cfg.Journal.Left)))
	return left
}

// firstTimestamp returns the timestamp of the first record of a note's batch.
func firstTimestamp(n *journal.Note) int64 {
	if !n.InFlight() {
		return n.Records()[0].Time
	}
	h, _ := wire.PeekBatch(n.Bytes())
	return h.BaseTimestamp
}

// restore is the reverse of update; mu is held.
func (r *Table) restore(t *stamp.Table, c *stamp.Copy, n *journal.Note) {
	r.notes[c] = n
	if n.Partly() {
		t.Partly(c)
	}
	t.Read(c, n.Records())
	for i := range c.Records {
		if !n.IsOpen(i) {
			t.End([]stamp.Claim{{Copy: c, At: i}})
		}
	}
}

// SendAgain sends what was in flight, under the same stamps. So the batches are stored even if
// their clients never come back. It calls stored for each one that a broker acknowledges. If ctx
// ends first, the rest is left to the next process.
func (r *Table) SendAgain(ctx context.Context, cluster *upstream.Cluster, left Left, stored func()) {
	var leaders kafkalog.LeaderClient
	defer leaders.Close()
	sending := make(chan struct{}, maxSending)
	var places sync.WaitGroup
	for at, all := range left {
		places.Go(func() {
			for _, u := range all {
				if u.note.Sends() {
					log := recoveryLog{PartitionLog: leaders.Log(cluster, u.topic.Name, at.Partition), cluster: cluster, of: u, sending: sending}
					offset, err := log.send(ctx, r.cfg.GiveUp)
					switch {
					case err == nil:
						r.change(func(t *stamp.Table) { t.Learn(u.copy, stamp.Stored, offset) })
						stored()
					case ctx.Err() != nil:
						return
					default:
						r.cfg.Log.Warn("could not send a batch again that was in flight when Oncegate was killed; it is stored if its client sends it again",
							zap.String("topic", u.topic.Name), zap.Int32("partition", at.Partition), zap.Error(err))
					}
				}
				u.note.Wait()
				r.Read(u, u.note.Bytes())
			}
		})
	}
	places.Wait()
}

const (
	maxSending     = 16              // batches at a time
	attemptTimeout = 5 * time.Second // a broker may hang, while another one leads by now
)

var (
	errTooOld     = errors.New("it is older than UPSTREAM_GIVE_UP")
	errOtherTopic = errors.New("its topic was deleted and created again")
)

// recoveryLog is the log for which an earlier process has left a batch. It takes no batch once its topic was
// created again.
type recoveryLog struct {
	kafkalog.PartitionLog
	cluster *upstream.Cluster
	of      Unread
	sending chan struct{}      // has an element for each write that is under way, to any log
	stop    context.CancelFunc // ends send
}

// send sends the batch until a broker stores or refuses it. It gives up when the earlier process
// would have done so.
func (l recoveryLog) send(ctx context.Context, giveUp time.Duration) (offset int64, err error) {
	ctx, l.stop = context.WithDeadline(ctx, time.UnixMilli(l.of.note.At).Add(giveUp))
	defer l.stop()
	if ctx.Err() != nil {
		return 0, errTooOld
	}
	task := resolver.Task{Goal: resolver.Write, Repeat: resolver.UntilFinal, Sure: true, Resent: true}
	res := resolve.Run(ctx, resolve.Job{Task: task, Log: l, Batch: l.of.note.Bytes()})
	if res.Outcome == resolver.Stored || res.Err != nil {
		return res.Offset, res.Err
	}
	return 0, kafkaerr.FromCode(res.Appended.Partition().ErrorCode)
}

func (l recoveryLog) Append(ctx context.Context, batch []byte) (kafkalog.Appended, error) {
	l.sending <- struct{}{}
	defer func() { <-l.sending }()
	if ctx.Err() != nil { // asking for the leader would not end with ctx
		return kafkalog.Appended{}, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	same, err := l.cluster.HasTopic(ctx, l.of.topic.Name, l.of.note.Partition, l.of.topic.ID)
	if err != nil {
		return kafkalog.Appended{}, err
	}
	if !same {
		l.stop()
		return kafkalog.Appended{}, errOtherTopic
	}
	return l.PartitionLog.Append(ctx, batch)
}
