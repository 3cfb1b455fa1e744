// Package hosted tests the writer behind a mock of the services that speak Kafka's protocol. No real service was run.
package hosted

import (
	"cmp"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// habits are the ways in which a service differs from Kafka.
type habits struct {
	// Event Hubs closes the connection for a request above 1,046,528 bytes:
	// learn.microsoft.com/azure/event-hubs/apache-kafka-configurations, max.request.size.
	maxRequest int
	// Event Hubs takes no codec but gzip: the same page, compression.type. Others get UNSUPPORTED_FOR_MESSAGE_FORMAT.
	onlyGzip bool
	// The next batch gets this error, and is not stored. Event Hubs gives POLICY_VIOLATION to a client that it throttles:
	// learn.microsoft.com/azure/event-hubs/apache-kafka-troubleshooting-guide. AutoMQ gives UNKNOWN_SERVER_ERROR if it
	// can't pass a batch on to another zone: its package kafka.automq.zerozone.
	refusesNext int16
	refusesAll  int16 // the same for every batch
	// AutoMQ names a leader in the zone that the client id has after "automq_az=", and refuses that client elsewhere: the
	// same package. Here that is node 0, and node 1 leads for all other clients.
	hasZones bool
	// Redpanda's metadata names the former leader of a partition that has none: get_leader_term in its
	// src/v/kafka/server/handlers/metadata.cc. These partitions answer NOT_LEADER_OR_FOLLOWER.
	denied []int32
	// Kafka's metadata names no leader for these.
	leaderless []int32
	// Redpanda's cluster id begins with its name.
	clusterID string
	// Redpanda gives every error the offset −1, also after the append: partition_append in its
	// src/v/kafka/server/handlers/produce.cc. The next batch is stored, and gets this error.
	failsAfterNext int16

	// Kafka before 4.0 answers UNSUPPORTED_FOR_MESSAGE_FORMAT to a producer id, if a topic has the format of 0.10.
	hasOldFormat bool

	// losesNext is no habit, but the fault against which the writer protects: the next batch is stored, and its
	// connection breaks.
	losesNext bool
}

const (
	eventHubsLimit = 1_046_528
	zonedID        = "automq_az=a&payments"

	unknownServerError = -1
	unsupportedFormat  = 43
	policyViolation    = 44

	// takes is how long the service needs for a Produce request. Others take no time: sarama waits for them with a lock,
	// which would stop the bubble's clock.
	takes = 20 * time.Millisecond
)

// service stands before one embedded broker, and shows it as two nodes.
type service struct {
	broker *kfake.Cluster
	addrs  []string

	mu sync.Mutex
	habits
	oversized int // requests
	refused   int // records that have got refusesNext
	unstamped int // batches that were passed on without a producer id
}

func newService(b *Bubble, h habits) *service {
	s := &service{broker: b.NewBroker(kfake.ClusterID(cmp.Or(h.clusterID, "kafka"))), habits: h}
	for node := range int32(2) {
		s.addrs = append(s.addrs, b.ListenBefore(s.broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) { s.serve(node, x) })))
	}
	return s
}

func (s *service) change(f func(*habits)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.habits)
}

func (s *service) count(of *int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *of
}

func (s *service) serve(node int32, x *tap.Exchange) {
	if x.Key == kmsg.Produce {
		time.Sleep(takes)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.maxRequest > 0 && len(x.Request) > s.maxRequest {
		s.oversized++
		x.Cut()
		return
	}
	h, req, err := wire.DecodeRequest(x.Request)
	if err != nil {
		x.Cut()
		return
	}
	leader := int32(0)
	if s.hasZones && !strings.Contains(string(h.ClientID), "automq_az=") {
		leader = 1
	}
	forward := func() kmsg.Response {
		x.Request = wire.AppendRequest(nil, h.CorrelationID, string(h.ClientID), req)
		resp, err := wire.DecodeResponse(req.Key(), req.GetVersion(), x.Forward())
		if err != nil {
			x.Cut()
			return req.ResponseKind()
		}
		return resp
	}
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		resp := forward().(*kmsg.MetadataResponse)
		s.describe(resp, leader)
		x.Answer(wire.AppendResponse(nil, h.CorrelationID, resp))
	case *kmsg.ProduceRequest:
		resp := s.produce(req, node == leader, forward)
		if s.losesNext {
			s.losesNext = false
			x.Cut()
		}
		x.Answer(wire.AppendResponse(nil, h.CorrelationID, resp))
	default:
		x.Pass()
	}
}

// describe puts the service's nodes into the broker's metadata.
func (s *service) describe(resp *kmsg.MetadataResponse, leader int32) {
	resp.Brokers = nil
	for node, addr := range s.addrs {
		at, _ := net.ResolveTCPAddr("tcp", addr)
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(node), Host: at.IP.String(), Port: int32(at.Port)})
	}
	for _, topic := range resp.Topics {
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			p.Leader = leader
			if slices.Contains(s.leaderless, p.Partition) {
				p.Leader, p.ErrorCode = -1, wire.LeaderNotAvailable
			}
		}
	}
}

// produce handles a request for one topic. forward passes on what is left of it.
func (s *service) produce(req *kmsg.ProduceRequest, leads bool, forward func() kmsg.Response) *kmsg.ProduceResponse {
	topic := &req.Topics[0]
	var refusals []kmsg.ProduceResponseTopicPartition
	topic.Partitions = slices.DeleteFunc(topic.Partitions, func(p kmsg.ProduceRequestTopicPartition) bool {
		code := s.refusalOf(p, leads)
		if code != wire.None {
			refusals = append(refusals, failure(p.Partition, code))
		}
		return code != wire.None
	})
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	resp.Topics = []kmsg.ProduceResponseTopic{{Topic: topic.Topic, TopicID: topic.TopicID}}
	if len(topic.Partitions) > 0 {
		if got := forward().(*kmsg.ProduceResponse); len(got.Topics) == 1 {
			resp = got
		}
	}
	answers := resp.Topics[0].Partitions
	if s.failsAfterNext != wire.None && len(answers) > 0 {
		answers[0] = failure(answers[0].Partition, s.failsAfterNext)
		s.failsAfterNext = wire.None
	}
	resp.Topics[0].Partitions = append(answers, refusals...)
	return resp
}

func (s *service) refusalOf(p kmsg.ProduceRequestTopicPartition, leads bool) (code int16) {
	h, _ := wire.PeekBatch(p.Records)
	switch {
	case !leads || slices.Contains(s.denied, p.Partition) || slices.Contains(s.leaderless, p.Partition):
		return wire.NotLeaderOrFollower
	case s.onlyGzip && kgo.CompressionCodecType(h.Attributes&7) > kgo.CodecGzip, s.hasOldFormat && h.ProducerID >= 0:
		return unsupportedFormat
	case s.refusesAll != wire.None:
		return s.refusesAll
	case s.refusesNext != wire.None:
		code, s.refusesNext = s.refusesNext, wire.None
		s.refused += int(h.RecordCount)
	case h.ProducerID < 0:
		s.unstamped++
	}
	return code
}

func failure(partition int32, code int16) kmsg.ProduceResponseTopicPartition {
	p := kmsg.NewProduceResponseTopicPartition()
	p.Partition, p.ErrorCode, p.BaseOffset = partition, code, -1
	return p
}
