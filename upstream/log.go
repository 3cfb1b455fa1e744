package upstream

import (
	"context"
	"errors"
	"fmt"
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
