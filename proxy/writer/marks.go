package writer

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// For a batch with a mark, the search takes the place of the broker's own check; see core/marks.go.

// prepareForMark is called before a link sends a mark. If packets get lost and the connection is closed, the kernel must not
// deliver the batch once the network is back. It would be stored behind its retry and newer values.
func (l *link) prepareForMark() {
	if socket := l.socket(); socket != l.marked {
		peer.ResetAtEnd(socket)
		l.marked = socket
	}
}

// searchPause returns how long a writer waits before its search. The pause gives a broker time for the requests of connections
// that have ended. So one is enough for all partitions on a link, until another such request is left behind.
func (s *Set) searchPause(w *Writer, l *link, now int64) time.Duration {
	pause := w.core.SearchPause()
	if pause == 0 {
		return 0
	}
	if l.missedAt <= s.cfg.markLostAt.Load() {
		l.missedAt = now
	}
	return time.Duration(l.missedAt + pause - now)
}

// settleMark searches for a batch with a mark, and answers for the replicas as a broker would. With too few of them in sync, the
// high watermark stands still. A wait for it would outlast the client's timeout, where Kafka gives a success or an error.
func (b *wanted) settleMark(ctx context.Context, log *kafkalog.Reader) (kafkalog.Found, error) {
	if b.needsReplicas && b.Origin == core.Fresh && lacksReplicas(ctx, log) { // its client may be about to time out
		b.lacksReplicas = true
		return kafkalog.Found{}, nil
	}
	found, err := findMark(ctx, log, b.search)
	mayBeStored := found.Batch != nil || errors.Is(err, kafkalog.ErrNotCommitted)
	if mayBeStored && b.needsReplicas && lacksReplicas(ctx, log) {
		b.lacksReplicas = true
		return found, nil
	}
	return found, err
}

// findMark is Reader.Find for a batch with a mark. The writer's last success may be long ago, and others may have written much
// since. So if one read is not enough, the search leaves out what is older than the batch.
func findMark(ctx context.Context, log *kafkalog.Reader, s kafkalog.Search) (kafkalog.Found, error) {
	if s.Likely.UnixMilli() < 0 { // no timestamp leads to the batch
		s.From, s.Reads = max(0, s.From), briefSearchReads
		return log.Find(ctx, s)
	}
	s.Reads = 1
	found, err := log.Find(ctx, s)
	if !errors.Is(err, kafkalog.ErrTooMuch) {
		return found, err
	}
	from, err := lowestOffset(ctx, log, &s)
	if err != nil {
		return kafkalog.Found{}, err
	}
	s.From, s.Reads = max(s.From, from), 0
	return log.Find(ctx, s)
}

// lowestOffset returns an offset before which a batch can't begin. If the log keeps its producers' timestamps, the batch's own one
// gives that exactly. If it has the broker's, the clocks may differ.
func lowestOffset(ctx context.Context, log *kafkalog.Reader, s *kafkalog.Search) (int64, error) {
	first, err := log.OffsetSince(ctx, s.Likely)
	if err != nil || first <= 0 {
		return 0, err
	}
	before, err := log.HeaderAt(ctx, first-1) // it is the batch itself if the part is not its first
	if err != nil {
		return 0, err
	}
	if before != nil && !before.LogAppendTime() {
		return before.BaseOffset, nil
	}
	return log.OffsetSince(ctx, s.Since.Add(-kafkalog.ClockSlack))
}

// lacksReplicas reports whether a partition is known to have fewer replicas in sync than acks=all needs. Older brokers let
// consumers read such a partition's newest batches. So a search can find one that only the leader has.
func lacksReplicas(ctx context.Context, log *kafkalog.Reader) bool {
	resp, _ := log.Ask(ctx, aboutTopics([]string{log.Topic}, false))
	meta, ok := resp.(*kmsg.MetadataResponse)
	if !ok || len(meta.Topics) != 1 {
		return false
	}
	all := meta.Topics[0].Partitions
	at := slices.IndexFunc(all, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Partition == log.Index })
	if at < 0 || len(all[at].ISR) >= len(all[at].Replicas) {
		return false
	}
	const minInSync = "min.insync.replicas"
	resp, _ = log.Ask(ctx, kafkalog.DescribeConfigsRequest([]string{log.Topic}, minInSync))
	settings, ok := resp.(*kmsg.DescribeConfigsResponse)
	if !ok || len(settings.Resources) != 1 {
		return false
	}
	for _, one := range settings.Resources[0].Configs {
		if one.Name == minInSync && one.Value != nil {
			needed, _ := strconv.Atoi(*one.Value)
			return len(all[at].ISR) < needed
		}
	}
	return false
}
