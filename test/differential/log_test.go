package differential

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/raw"
)

// partitionLog reads a partition over a connection to its leader.
type partitionLog struct {
	conn      *raw.Conn
	topic     string
	partition int32
}

// askEnd returns a request for a partition's log end offset.
func askEnd(topic string, partition int32) kmsg.Request {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 6, -1
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = topic
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition, part.Timestamp = partition, -1
	t.Partitions = append(t.Partitions, part)
	req.Topics = append(req.Topics, t)
	return req
}

// endCode returns the error code of the answer to askEnd.
func endCode(r kmsg.Response) int16 {
	return r.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode
}

// end returns the log end offset.
func (l partitionLog) end(t testing.TB) int64 {
	t.Helper()
	r, err := l.conn.Ask(askEnd(l.topic, l.partition))
	if err == nil {
		err = kerr.ErrorForCode(endCode(r))
	}
	if err != nil {
		t.Fatal(err)
	}
	return r.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

// read returns what the log holds from base on: each value and its offset.
func (l partitionLog) read(t testing.TB, base int64) (all []string) {
	t.Helper()
	for at, end := base, l.end(t); at < end; {
		req := kmsg.NewPtrFetchRequest()
		req.Version, req.ReplicaID, req.MaxWaitMillis = 11, -1, 100
		topic := kmsg.NewFetchRequestTopic()
		topic.Topic = l.topic
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.FetchOffset, part.PartitionMaxBytes = l.partition, at, 1<<20
		topic.Partitions = append(topic.Partitions, part)
		req.Topics = append(req.Topics, topic)
		r, err := l.conn.Ask(req)
		if err != nil {
			t.Fatal(err)
		}
		got, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: at}, &r.(*kmsg.FetchResponse).Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		if got.Err != nil {
			t.Fatal(got.Err)
		}
		for _, x := range got.Records {
			all = append(all, fmt.Sprintf("%s@%d", x.Value, x.Offset-base))
			at = x.Offset + 1
		}
	}
	return all
}
