package stamping

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// Recover finishes the batches that were in flight when the previous process was killed. It does so with writers that
// have no client, so the batches are stored even if their clients never come back. Those that only their client's return
// may send become a chain in doubt. If ctx ends first, the remaining batches stay in the journal for the next process.
//
// A recovered producer id only finishes its batches. The journal may not know its last sequence number.
//
// A batch is left to its client's retry in these cases, since sending it could put an old value after a newer one:
//
//   - It is older than UPSTREAM_GIVE_UP.
//   - Its client is on another machine, and so may have come back through another Oncegate. In a service mesh, every client
//     looks local, so this check misses it.
//   - Its client had disconnected, or had got an error.
//   - Another batch of its client for that partition waits for a retry, which it would overtake.
//
// It is also left if its client logs in itself, since Oncegate has no login to send it with. And it is left before Kafka
// 2.8, where no topic id shows that the topic is still the same. A batch that has ids, or had not been forwarded, is not
// sent either.
func Recover(ctx context.Context, cfg *Config, writers *writer.Config, known *topics.Table, recovered receipts.Recovered) {
	if len(recovered) == 0 {
		return
	}
	set := writer.Unattended(ctx, writers, known)
	defer set.Close()
	places := slices.SortedStableFunc(maps.Keys(recovered), func(a, b stamp.Place) int {
		return cmp.Or(cmp.Compare(a.Client, b.Client), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	var sending sync.WaitGroup
	for _, at := range places {
		sending.Go(func() {
			sendLeft(ctx, cfg, set, at, recovered[at])
			if ctx.Err() == nil {
				keepLeft(cfg, set, at, recovered[at])
			}
		})
	}
	sending.Wait()
}

// sendLeft sends the batches of one client and partition, as far as their notes allow. It gives up when the earlier
// process would have.
func sendLeft(ctx context.Context, cfg *Config, set *writer.Set, at stamp.Place, all []receipts.Unread) {
	var parts []*writer.Part
	var first receipts.Left
	for _, u := range all {
		left := receipts.LeftOf(u)
		if !left.Sends {
			continue
		}
		if parts == nil {
			first = left
		}
		parts = append(parts, doubtLeft(left).part(func(part *writer.Part) {
			if part.Outcome == core.Stored {
				cfg.Stats.Rescued.Add(1)
			}
			if !part.AllFailed && ctx.Err() == nil {
				recordFinished(cfg.Receipts, left.Copy, part)
			}
		}))
	}
	if parts == nil {
		return
	}
	defer cfg.Receipts.EndResending(at)
	to := writer.Target{Topic: at.Topic, Index: at.Partition, Name: first.Topic.Name, TopicID: first.Topic.ID, Version: recoveryVersion}
	if err := set.Finish(to, parts, first.SentAt); err != nil && ctx.Err() == nil {
		notice.RecoveryFailed.Log(cfg.Log,
			zap.String("topic", to.Name), zap.Int32("partition", at.Partition), zap.Error(err))
	}
}

// AwaitResent waits until Recover has sent the batches for the request's partitions, or has given up. They must not be stored
// behind newer values, whoever writes those: a program that was restarted, too, may have made up another client id.
//
// It also waits if the client has disconnected, since its request is still forwarded. It fails only if the connection has ended.
func (s *Step) AwaitResent() error {
	for i := 0; i < len(s.view.Partitions) && s.cfg.Receipts.IsResending(); {
		part := &s.view.Partitions[i]
		changed := s.cfg.Receipts.Resending(s.client.Topics.Known(part.Topic, part.TopicID), part.Index)
		if changed == nil {
			i++
		} else if err := s.conn.Wait(changed, nil); err != nil {
			return err
		}
	}
	return nil
}

// recoveryVersion is the first version of Produce that takes every codec.
const recoveryVersion = 7

func doubtLeft(left receipts.Left) doubt {
	return doubt{copy: left.Copy, batch: bytes.Clone(left.Batch), location: receipts.Location{Before: left.Position.Before(), Near: step.UnknownOffset}}
}

// keepLeft opens the copies of one client and partition. Until then, that client's batches wait.
func keepLeft(cfg *Config, set *writer.Set, at stamp.Place, all []receipts.Unread) {
	for _, u := range all {
		left := receipts.LeftOf(u)
		if left.Position != journal.Alone && cfg.Receipts.MayFinish(left.Copy) {
			cfg.Doubts.keep(at, doubtLeft(left), false, left.SentAt, set, 0)
		}
	}
	cfg.Doubts.release(at, set, 0)
	for _, u := range all {
		cfg.Receipts.Keep(u)
	}
}
