package check

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/upstream"
)

// Limits of what is read of one topic.
const (
	maxRecords          = 200
	minPartitionRecords = 20 // records of one partition, if it has so many
	maxPartitions       = 100
	maxTopicBytes       = 8 << 20 // as stored in Kafka; the last read may exceed it by 1 MiB, or by one batch
)

// tailReader reads the ends of topics. It keeps a connection to each leader. It is not safe for
// concurrent use.
type tailReader struct {
	dialer *upstream.Dialer
	conns  map[string]net.Conn
}

func (n *tailReader) close() {
	for _, conn := range n.conns {
		conn.Close()
	}
}

// ask returns a function that sends requests to the broker at addr.
func (n *tailReader) ask(addr string) upstream.Ask {
	return func(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
		conn := n.conns[addr]
		if conn == nil {
			conn, err = n.dialer.Dial(ctx, addr)
			if err != nil {
				return nil, err
			}
			n.conns[addr] = conn
		}
		resp, err = n.dialer.Ask(ctx, conn, req)
		if err != nil {
			conn.Close()
			delete(n.conns, addr)
		}
		return resp, err
	}
}

// visitor receives a record, which is valid only during the call.
type visitor func(r *identity.Record, transactional bool) error

// read calls each for the newest records of a topic. The topic's partitions share the limits. If
// some partitions can't be read, it reads the others, and returns the first error.
func (n *tailReader) read(ctx context.Context, t *topic, each visitor) (firstErr error) {
	partitions := t.partitions[:min(len(t.partitions), maxPartitions)]
	left := budget{maxRecords, maxTopicBytes}
	for i, p := range partitions {
		share := min(left.records, max(minPartitionRecords, left.records/(len(partitions)-i)))
		if share <= 0 || left.bytes <= 0 {
			break
		}
		err := fmt.Errorf("partition %d has no leader", p.index)
		if p.leader != "" {
			err = left.readEnd(ctx, &kafkalog.Reader{Ask: n.ask(p.leader), Topic: t.name, Index: p.index}, share, each)
		}
		if kafkalog.IsFinal(err) || ctx.Err() != nil {
			return err
		}
		if firstErr == nil {
			firstErr = err
		}
	}
	return firstErr
}

// budget is how much may still be read.
type budget struct{ records, bytes int }

// readEnd calls each for the records at the last offsets of a log.
func (left *budget) readEnd(ctx context.Context, log *kafkalog.Reader, offsets int, each visitor) error {
	start, err := log.Start(ctx)
	if err != nil {
		return err
	}
	end, err := log.End(ctx)
	if err != nil || start >= end {
		return err
	}
	from := max(start, end-int64(offsets))
	var visitErr error
	var record identity.Record
	_, err = log.ReadUpTo(ctx, from, end, max(1, left.bytes>>22), func(h *wire.BatchHeader, raw []byte) {
		left.bytes -= len(raw)
		if h.Control() || visitErr != nil {
			return
		}
		var batch *records.Batch
		batch, _, visitErr = records.DecodeStored(raw)
		if visitErr != nil {
			return
		}
		wanted := h.BaseOffset + int64(h.LastOffsetDelta) + 1 - from
		for i := max(0, batch.Len()-int(wanted)); i < batch.Len() && offsets > 0 && visitErr == nil; i++ {
			visitErr = ctx.Err()
			if visitErr == nil {
				batch.Record(i, &record)
				visitErr = each(&record, h.Transactional())
				offsets--
				left.records--
			}
		}
	})
	if visitErr != nil || errors.Is(err, kafkalog.ErrNotCommitted) { // the records before are enough
		return visitErr
	}
	return err
}
