package ask_test

import (
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/conn/endpoint"
	"github.com/oncegate/oncegate/proxy/step/ask"
	. "github.com/oncegate/oncegate/proxy/test/steptest"
)

// A broker would close the client's connection.
func TestUnsupportedRequestIsNotSent(t *testing.T) {
	c := NewWorld(t).Connect()
	for range 2 {
		_, err := c.Ask.Once(kmsg.NewPtrListOffsetsRequest())()
		Expect(t, "error", err, ask.ErrNotOffered)
	}
	Expect(t, "requests", c.Questions, []kmsg.Key{kmsg.ApiVersions})
}

func TestTopicIsConfirmedOnceInEachConnection(t *testing.T) {
	w := NewWorld(t)
	first, second := w.Connect(), w.Connect()
	for range 2 {
		first.Read(Plain("a"))
		second.Read(Plain("a"))
	}
	Expect(t, "first connection", first.Questions, []kmsg.Key{kmsg.ApiVersions, kmsg.Metadata})
	Expect(t, "second connection", second.Questions, []kmsg.Key{kmsg.Metadata})
}

// Not every service lists a user's rights correctly. So only a refused Produce request proves that one is missing.
func TestMayWrite(t *testing.T) {
	const describe, write = 1 << kmsg.ACLOperationDescribe, 1 << kmsg.ACLOperationWrite
	for name, want := range map[string]struct {
		rights int32
		code   int16 // for a Produce request without records
		writes int
		err    error
	}{
		"WRITE is listed":       {describe | write, wire.None, 0, nil},
		"WRITE is missing":      {describe, wire.TopicAuthorizationFailed, 1, ask.Forbidden},
		"the list is wrong":     {describe, wire.InvalidRecord, 1, nil},
		"the list is not valid": {write, wire.TopicAuthorizationFailed, 1, ask.Forbidden},
	} {
		t.Run(name, func(t *testing.T) {
			c, writes := NewWorld(t).Connect(), 0
			c.Client.SASLPassthrough.Store(true)
			c.Broker = func(req kmsg.Request) kmsg.Response {
				switch req.(type) {
				case *kmsg.MetadataRequest:
					topic := kmsg.MetadataResponseTopic{Topic: kmsg.StringPtr(Topic), TopicID: TopicID, AuthorizedOperations: want.rights}
					return &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{topic}}
				case *kmsg.ProduceRequest:
					writes++
					topic := kmsg.ProduceResponseTopic{Topic: Topic, Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: want.code}}}
					return &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{topic}}
				}
				return nil
			}
			c.Read(Plain("a"))
			Expect(t, "error", c.Ask.MayWrite(&c.View.Partitions[0]), want.err)
			Expect(t, "Produce requests", writes, want.writes)
		})
	}
}

func TestInitProducerIDIsRepeatedOnlyAfterARetriableError(t *testing.T) {
	const coordinatorLoadInProgress = 14
	for first, want := range map[int16]error{coordinatorLoadInProgress: nil, wire.ClusterAuthorizationFailed: ask.ErrUnstampable} {
		c := NewWorld(t).Connect()
		c.Broker = func(kmsg.Request) kmsg.Response {
			if len(c.Questions) == 1 {
				return &kmsg.InitProducerIDResponse{ErrorCode: first}
			}
			return &kmsg.InitProducerIDResponse{ProducerID: 7}
		}
		id, _, err := c.Ask.ProducerID()
		Expect(t, "error", err, want)
		Expect(t, "it has an id", id == 7, want == nil)
		Expect(t, "stamping has stopped", c.Ask.Unstampable(), want != nil)
	}
}

// A broker closes a client's connections for an earlier request. That says nothing about InitProducerId, so other
// clients keep their stamps.
func TestBrokenConnectionsOpenNoBreaker(t *testing.T) {
	w := NewWorld(t)
	for range 2 * endpoint.BreakerThreshold {
		c := w.Connect()
		c.IsBroken = true
		_, _, err := c.Ask.ProducerID()
		Expect(t, "error", err, net.ErrClosed)
	}
	Expect(t, "open", w.Connect().Client.Endpoint.InitProducerIDBreaker.IsOpen(), false)
}
