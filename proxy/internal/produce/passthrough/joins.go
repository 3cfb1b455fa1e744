package passthrough

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/produceerr"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
)

// joinClass identifies the batches of a connection for which CheckJoin has the same result.
type joinClass struct {
	topic      uint32 // the topic's handle
	idempotent bool
}

func (l *Login) joinClassOf(part *wire.ProducePartition) joinClass {
	return joinClass{l.client.Topics.Known(part.Topic, part.TopicID), part.Batch.ProducerID >= 0}
}

// CheckJoin finds out whether batch i may be joined from several of the client's batches. It may ask the broker, and
// give a notice. CheckRights must be called first. For hasBacklog, see step.Group. reusesProducerID
// says whether the batch is written under the client's producer id.
//
// Only the log shows whether a part of a joined batch is stored. So if the user may not read, each batch gets its
// own slot. There are two exceptions. A client with acks=0
// never retries. And a client without a producer id could fall further and further behind. So its backlog is joined,
// and a lost response then causes duplicates, as with Kafka alone.
func (l *Login) CheckJoin(i int, hasBacklog, reusesProducerID bool) (may bool, err error) {
	part := &l.view.Partitions[i]
	needsRead := l.IsPassthrough() || reusesProducerID || l.ask.LacksRead(part)
	isBacklog := part.Batch.ProducerID < 0 && hasBacklog
	if !needsRead || l.view.Acks == 0 || isBacklog {
		return true, nil
	}
	class := l.joinClassOf(part)
	may, known := l.joins[class]
	if known {
		return may, nil
	}
	if reusesProducerID {
		may, known, err = l.askMayDescribe(part)
	} else {
		may, known, err = l.askMayRead(i)
	}
	if !known {
		return false, err
	}
	if l.joins == nil || len(l.joins) >= ask.MaxConfirmed {
		l.joins = make(map[joinClass]bool)
	}
	l.joins[class] = may
	if !may {
		l.client.NoticeOnce(notices.Notice{
			What:   "a client is slow: Oncegate can't join its batches, since its user may not read the topic",
			Remedy: "give the user that the brokers see READ on the topic", Topic: l.client.Topics.NameOf(class.topic),
		})
	}
	return may, nil
}

// askMayRead asks whether the client's user may read the topic of batch i. known is false after an error.
func (l *Login) askMayRead(i int) (may, known bool, err error) {
	may, known = l.ask.ListsRead(i)
	if known {
		return may, true, nil
	}
	const afterTheEnd = math.MaxInt64
	may, err = l.ask.LogOf(i).MayRead(l.client.Ctx, afterTheEnd)
	return may, err == nil, err
}

// askMayDescribe asks whether the broker answers DescribeProducers for a partition, which needs READ. After a
// restart, Oncegate uses that request to find the batches under a client's producer id. known is false if the broker
// can't tell just now.
func (l *Login) askMayDescribe(part *wire.ProducePartition) (may, known bool, err error) {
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

// KeepsApart reports whether CheckJoin would refuse a batch, no matter how many batches wait.
func (l *Login) KeepsApart(part *wire.ProducePartition) bool {
	if l.joins == nil || part.Batch.ProducerID < 0 {
		return false
	}
	may, known := l.joins[l.joinClassOf(part)]
	return known && !may
}
