package check

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/identity"
	"github.com/oncegate/oncegate/internal/logs"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/upstream"
)

// Limits of what is read of one topic.
const (
	mostRecords    = 200
	leastShare     = 20 // records of one partition, if it has so many
	mostPartitions = 100
	mostTopicBytes = 8 << 20 // as Kafka has stored them; the last read may pass it by 1 MiB, or by one batch
)

// newest reads the ends of topics. It keeps a connection to each leader, and is for one goroutine.
type newest struct {
	dialer *upstream.Dialer
	conns  map[string]net.Conn
}

func (n *newest) close() {
	for _, conn := range n.conns {
		conn.Close()
	}
}

// ask returns a function that asks the broker at addr.
func (n *newest) ask(addr string) upstream.Ask {
	return func(ctx context.Context, req kmsg.Request) (answer kmsg.Response, err error) {
		conn := n.conns[addr]
		if conn == nil {
			if conn, err = n.dialer.Dial(ctx, addr); err != nil {
				return nil, err
			}
			n.conns[addr] = conn
		}
		if answer, err = n.dialer.Ask(ctx, conn, req); err != nil {
			conn.Close()
			delete(n.conns, addr)
		}
		return answer, err
	}
}

// visitor takes a record, which is valid only during the call.
type visitor func(r *identity.Record, transactional bool) error

// read calls each for the newest records of a topic. Its partitions share the limits. If some of them
// can't be read, it reads the others, and returns the first error.
func (n *newest) read(ctx context.Context, t *topic, each visitor) (first error) {
	partitions := t.partitions[:min(len(t.partitions), mostPartitions)]
	left := room{mostRecords, mostTopicBytes}
	for i, p := range partitions {
		share := min(left.records, max(leastShare, left.records/(len(partitions)-i)))
		if share <= 0 || left.bytes <= 0 {
			break
		}
		err := fmt.Errorf("partition %d has no leader", p.index)
		if p.leader != "" {
			err = left.readEnd(ctx, &logs.Reader{Ask: n.ask(p.leader), Topic: t.name, Index: p.index}, share, each)
		}
		if upstream.IsFinal(err) || ctx.Err() != nil {
			return err
		}
		if first == nil {
			first = err
		}
	}
	return first
}

// room is what may still be read.
type room struct{ records, bytes int }

// readEnd calls each for the records at the last offsets of a log.
func (left *room) readEnd(ctx context.Context, log *logs.Reader, offsets int, each visitor) error {
	start, err := log.Start(ctx)
	if err != nil {
		return err
	}
	end, err := log.End(ctx)
	if err != nil || start >= end {
		return err
	}
	from := max(start, end-int64(offsets))
	var failed error
	var record identity.Record
	_, err = log.ReadUpTo(ctx, from, end, max(1, left.bytes>>22), func(h *wire.BatchHeader, raw []byte) {
		if left.bytes -= len(raw); h.Control() || failed != nil {
			return
		}
		var batch *records.Batch
		if batch, _, failed = records.DecodeStored(raw); failed != nil {
			return
		}
		wanted := h.BaseOffset + int64(h.LastOffsetDelta) + 1 - from
		for i := max(0, batch.Len()-int(wanted)); i < batch.Len() && offsets > 0 && failed == nil; i++ {
			if failed = ctx.Err(); failed == nil {
				batch.Record(i, &record)
				failed = each(&record, h.Transactional())
				offsets, left.records = offsets-1, left.records-1
			}
		}
	})
	if failed != nil || errors.Is(err, upstream.ErrNotCommitted) { // the records before are enough
		return failed
	}
	return err
}
