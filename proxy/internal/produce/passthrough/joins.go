package passthrough

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
)

// backlog is the number of waiting batches at which a client is falling behind.
const backlog = 16

// joiner stands for the batches of a connection that get the same answer from MayJoin.
type joiner struct {
	topic      uint32 // its handle
	idempotent bool
}

func (l *Login) joinerOf(part *wire.ProducePartition) joiner {
	return joiner{l.client.Topics.Known(part.Topic, part.TopicID), part.Batch.ProducerID >= 0}
}

// MayJoin reports whether batch i may be joined from several of the client's, after Admit. waiting is the number
// of all parts in its group. lends says whether it is written with its client's producer id.
//
// Only the log shows whether a part of a joined batch is stored. So with the client's producer id or login, a user
// that may not read gets a slot for each batch. There are two exceptions. With acks=0, the client never sends one
// again. And without a producer id it could fall behind without end; a lost answer then causes duplicates, as with
// Kafka alone.
func (l *Login) MayJoin(i, waiting int, lends bool) (may bool, err error) {
	part := &l.view.Partitions[i]
	if !l.IsPassthrough() && !lends || l.view.Acks == 0 || part.Batch.ProducerID < 0 && waiting >= backlog {
		return true, nil
	}
	by := l.joinerOf(part)
	may, known := l.joins[by]
	if known {
		return may, nil
	}
	if lends {
		may, known, err = l.mayDescribe(part)
	} else if may, known = l.ask.ListsRead(i); !known {
		const behindTheEnd = math.MaxInt64
		may, err = l.ask.LogOf(i).MayRead(l.client.Ctx, behindTheEnd)
		known = err == nil
	}
	if !known {
		return false, err
	}
	if l.joins == nil || len(l.joins) >= ask.MaxConfirmed {
		l.joins = make(map[joiner]bool)
	}
	if l.joins[by] = may; !may {
		l.client.NoticeOnce(notices.Notice{
			What:   "the waiting requests of a client are decided one by one, which is slow, since its user may not read a topic with a rule",
			Remedy: "give the user that the brokers see READ on the topic", Topic: l.client.Topics.NameOf(by.topic),
		})
	}
	return may, nil
}

// mayDescribe reports whether the broker names a partition's producers, which needs READ. A new process
// finds the batches of a lent producer id in that way. known is false if the broker can't tell just now.
func (l *Login) mayDescribe(part *wire.ProducePartition) (may, known bool, err error) {
	version, err := l.ask.Newest(kmsg.DescribeProducers)
	if version < 0 || err != nil {
		return false, false, err
	}
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: l.client.Topics.Name(part.Topic, part.TopicID), Partitions: []int32{part.Index}}}
	resp, err := l.ask.Send(req)
	if err != nil {
		return false, false, err
	}
	topics := resp.(*kmsg.DescribeProducersResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return false, false, nil
	}
	code := topics[0].Partitions[0].ErrorCode
	return code == wire.None, produceerr.OfCode(code).Retry == produceerr.Never, nil
}

// KeepsApart reports whether MayJoin would refuse a batch, however many wait.
func (l *Login) KeepsApart(part *wire.ProducePartition) bool {
	if l.joins == nil || part.Batch.ProducerID < 0 {
		return false
	}
	may, known := l.joins[l.joinerOf(part)]
	return known && !may
}
