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

// Recovered holds the batches that were in flight when the previous process was killed, in their order.
type Recovered map[stamp.Place][]Unread

// Recover opens a copy for each batch that an earlier process has left in the journal. It must run
// before any client is served. handle returns the handle of a topic.
//
// The caller must pass the result to SendAgain. Until then, new batches of the same clients for the same
// partitions wait, since an old value must not be stored after a newer one.
func (r *Table) Recover(handle func(Topic) uint32) Recovered {
	if r.cfg.Journal == nil || len(r.cfg.Journal.Left) == 0 {
		return nil
	}
	recovered := make(Recovered)
	awaitsRetry := make(map[stamp.Place]bool) // the place has a batch that only its client can still store
	for _, n := range r.cfg.Journal.Left {
		topic := Topic{strings.TrimRight(string(n.Topic[:]), "\x00"), n.TopicID, n.Cluster}
		at := stamp.Place{Client: string(n.Client[:]), Topic: handle(topic), Partition: n.Partition}
		if r.cfg.Dialer != nil {
			r.cfg.Dialer.Left(n.Slot.ProducerID, topic.Name, n.Partition, firstTimestamp(n))
		}
		r.change(func(t *stamp.Table) {
			c := t.Open(at, n.Slot, stamp.Unknown, unknownOffset, n.At)
			offset, isStored := n.Stored()
			if isStored {
				t.Learn(c, stamp.Stored, offset)
				n.LeaveToClient()
			}
			awaitsRetry[at] = awaitsRetry[at] || !isStored && !n.Sends()
			if n.InFlight() {
				recovered[at] = append(recovered[at], Unread{copy: c, topic: topic, note: n})
			} else {
				r.restore(t, c, n)
			}
		})
	}
	for at, all := range recovered {
		if awaitsRetry[at] {
			leaveToClient(all)
		}
	}
	r.Sweep(time.Now())
	r.cfg.Log.Info("restored batches from STATE_DIR that clients may still send again", zap.Int("batches", len(r.cfg.Journal.Left)))
	return recovered
}

// leaveToClient keeps some recovered batches from being sent again, since they would overtake their client's retry.
func leaveToClient(all []Unread) {
	for _, u := range all {
		u.note.LeaveToClient()
	}
}

// firstTimestamp returns the timestamp of the first record of a note's batch.
func firstTimestamp(n *journal.Note) int64 {
	if !n.InFlight() {
		return n.Records()[0].Time
	}
	h, _ := wire.PeekBatch(n.Bytes())
	return h.BaseTimestamp
}

// restore sets the state of a copy from its note. It is the reverse of updateNote. The caller holds mu.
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

// SendAgain sends the recovered batches with their old stamps. So they are stored even if their clients never
// come back. It calls stored for each batch that a broker acknowledges. If ctx ends first, the remaining
// batches stay in the journal for the next process.
func (r *Table) SendAgain(ctx context.Context, cluster *upstream.Cluster, recovered Recovered, stored func()) {
	var leaders kafkalog.LeaderClient
	defer leaders.Close()
	sending := make(chan struct{}, maxSending)
	var places sync.WaitGroup
	for at, all := range recovered {
		places.Go(func() {
			for n, u := range all {
				if u.note.Sends() {
					log := recoveryLog{PartitionLog: leaders.Log(cluster, u.topic.Name, at.Partition), cluster: cluster, batch: u, sending: sending}
					offset, err := log.send(ctx, r.cfg.GiveUp)
					switch {
					case err == nil:
						r.change(func(t *stamp.Table) { t.Learn(u.copy, stamp.Stored, offset) })
						stored()
					case ctx.Err() != nil:
						return
					default:
						leaveToClient(all[n:])
						r.cfg.Log.Warn("could not send a batch again that was in flight when Oncegate was killed; it is stored if its client sends it again",
							zap.String("topic", u.topic.Name), zap.Int32("partition", at.Partition), zap.Error(err))
					}
				}
				u.note.LeaveToClient()
				r.Read(u, u.note.Bytes())
			}
		})
	}
	places.Wait()
}

const (
	maxSending     = 16              // batches at a time
	attemptTimeout = 5 * time.Second // a broker may hang while another one has become the leader
)

var (
	errTooOld     = errors.New("it is older than UPSTREAM_GIVE_UP")
	errOtherTopic = errors.New("its topic was deleted and created again")
)

// recoveryLog is the log to which a recovered batch is sent. It refuses the batch if the topic was deleted and
// created again.
type recoveryLog struct {
	kafkalog.PartitionLog
	cluster *upstream.Cluster
	batch   Unread
	sending chan struct{}      // a semaphore for the writes to all logs
	stop    context.CancelFunc // ends send
}

// send sends the batch until a broker stores or refuses it. It gives up when the earlier process
// would have done so.
func (l recoveryLog) send(ctx context.Context, giveUp time.Duration) (offset int64, err error) {
	ctx, l.stop = context.WithDeadline(ctx, time.UnixMilli(l.batch.note.At).Add(giveUp))
	defer l.stop()
	if ctx.Err() != nil {
		return 0, errTooOld
	}
	task := resolver.Task{Goal: resolver.Write, Repeat: resolver.UntilFinal, SuccessIsProof: true, Resent: true}
	res := resolve.Run(ctx, resolve.Job{Task: task, Log: l, Batch: l.batch.note.Bytes()})
	if res.Outcome == resolver.Stored || res.Err != nil {
		return res.Offset, res.Err
	}
	return 0, kafkaerr.FromCode(res.Appended.Partition().ErrorCode)
}

func (l recoveryLog) Append(ctx context.Context, batch []byte) (kafkalog.Appended, error) {
	l.sending <- struct{}{}
	defer func() { <-l.sending }()
	if ctx.Err() != nil { // check first, since the request for the leader ignores ctx
		return kafkalog.Appended{}, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	same, err := l.cluster.HasTopic(ctx, l.batch.topic.Name, l.batch.note.Partition, l.batch.topic.ID)
	if err != nil {
		return kafkalog.Appended{}, err
	}
	if !same {
		l.stop()
		return kafkalog.Appended{}, errOtherTopic
	}
	return l.PartitionLog.Append(ctx, batch)
}
