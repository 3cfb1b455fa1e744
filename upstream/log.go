package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/upstream/internal/dial"
	"github.com/oncegate/oncegate/upstream/internal/logs"
)

// offsetSince returns the offset of the first record with a timestamp not before since, or the
// log end offset if there is none. It asks the partition's leader (ListOffsets, KIP-79; needs
// DESCRIBE on the topic).
func (c *Cluster) offsetSince(topic string, index int32, since time.Time) (offset int64, err error) {
	// The end comes first: a batch may be stored between the two questions.
	end, err := c.offsetAt(topic, index, logs.Newest)
	if err == nil {
		offset, err = c.offsetAt(topic, index, max(0, since.UnixMilli())) // negative timestamps have special meanings
	}
	if offset < 0 {
		offset = end
	}
	if err != nil {
		return 0, fmt.Errorf("can't get the offset of %s/%d at %v: %w", topic, index, since.UTC().Format(time.RFC3339), err)
	}
	return offset, nil
}

// offsetAt asks a partition's leader for the offset at a time, as a consumer. If that fails, it asks
// another broker who leads, and tries once more.
func (c *Cluster) offsetAt(topic string, index int32, at int64) (offset int64, err error) {
	ask := func(_ context.Context, l *link) (*sarama.OffsetResponse, error) {
		broker, err := l.sarama()
		if err != nil {
			return nil, err
		}
		req := sarama.NewOffsetRequest(dial.SaramaVersion)
		req.AddBlock(topic, index, at, 1)
		return broker.GetAvailableOffsets(req)
	}
	for _, begin := range []whom{usual, another} {
		var addr string
		if addr, err = c.askLeaderAddr(begin, topic, index); errors.Is(err, sarama.ErrOutOfBrokers) {
			break
		} else if err != nil {
			continue
		}
		var r *sarama.OffsetResponse
		if r, err = askAt(c.life, c, c.wanted(), addr, ask); err != nil {
			err = noAnswer{err}
			continue
		}
		switch told := r.GetBlock(topic, index); {
		case told == nil:
			err = sarama.ErrIncompleteResponse
		case told.Err != sarama.ErrNoError:
			err = told.Err
		default:
			return told.Offset, nil
		}
	}
	return 0, err
}

// Ask sends a request to a broker and returns the answer.
type Ask func(context.Context, kmsg.Request) (kmsg.Response, error)

// leaderLog is a partition's log, and the connection over which it is read.
type leaderLog struct {
	logs.Reader
	conn net.Conn
}

func (l *leaderLog) close() { l.conn.Close() }

// readLog connects to the leader of a partition. The caller must call close.
func (c *Cluster) readLog(ctx context.Context, topic string, index int32) (*leaderLog, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*c.cfg.DialTimeout)
	defer cancel()
	addr, err := c.leaderAddr(topic, index)
	if err != nil {
		return nil, err
	}
	conn, err := c.dialer.Dial(ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("can't read %s/%d: %w", topic, index, err)
	}
	ask := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		ctx, cancel := context.WithTimeout(ctx, 2*c.cfg.DialTimeout)
		defer cancel()
		answer, err := dial.RoundTrip(ctx, conn, c.cfg.ClientID, req)
		if err != nil {
			return nil, fmt.Errorf("broker %s: %w", addr, dial.Reason(err))
		}
		return answer, nil
	}
	return &leaderLog{logs.Reader{Ask: ask, Topic: topic, Index: index}, conn}, nil
}

// MayHaveForgotten reports whether a partition's leader may have forgotten a producer's batch
// that ends with sequence last. That is so if the leader remembers a newer batch, or doesn't
// tell what it remembers (DescribeProducers, KIP-664, Kafka 2.8; needs READ on the topic).
func (c *Cluster) MayHaveForgotten(ctx context.Context, topic string, index int32, producerID int64, epoch int16, last int32) bool {
	log, err := c.readLog(ctx, topic, index)
	if err != nil {
		return true
	}
	defer log.close()
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{index}}}
	answer, err := log.Ask(ctx, req)
	if err != nil {
		return true
	}
	for _, t := range answer.(*kmsg.DescribeProducersResponse).Topics {
		for _, p := range t.Partitions {
			for _, known := range p.ActiveProducers {
				if known.ProducerID == producerID {
					// Sequences wrap. A sequence is newer if it lies less than half of all
					// sequences ahead.
					ahead := uint32(known.LastSequence-last) & (1<<31 - 1)
					return known.ProducerEpoch == int32(epoch) && ahead > 0 && ahead < 1<<30
				}
			}
		}
	}
	return true
}
