package proxytest

import (
	"bytes"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// HoldProduce delays the answer to the next Produce request, after the append, until release
// is closed. held is closed once the broker has the request.
func (r *Rig) HoldProduce(release <-chan struct{}) (held <-chan struct{}) {
	arrived := make(chan struct{})
	arrive := sync.OnceFunc(func() { close(arrived) })
	r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.DropControl() // else the next request sleeps, too, and kfake has a race there
		select {
		case <-release:
			arrive()
		default: // once it sleeps, the request also meets the control functions that are added later
			r.Broker.SleepControl(func() { arrive(); <-release })
		}
		return nil, nil, false
	})
	return arrived
}

// HoldOne keeps the next request of a kind from the broker until release is called. Other connections go on.
func (r *Rig) HoldOne(key kmsg.Key) (held <-chan struct{}, release func()) {
	arrived, goOn := make(chan struct{}), make(chan struct{})
	var holds atomic.Bool
	r.Broker.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
		if !holds.Swap(true) {
			close(arrived)
			fake.Hold(r.Broker, goOn)
		}
		return nil, nil, false
	})
	return arrived, func() { close(goOn) }
}

// BreakUpstreams closes the upstream connections to a broker, as its end would. kfake leaves
// the connections of a removed broker open, and may answer on them.
func (r *Rig) BreakUpstreams(node int32) {
	for _, s := range r.Probes() {
		if up := s.Upstream(); up != nil && s.Client().Endpoint.Node == node {
			up.Close()
		}
	}
}

// AnswerFetches returns a Fetch request that the broker answers with size bytes.
func (r *Rig) AnswerFetches(size int) *kmsg.FetchRequest {
	r.Broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		part := kmsg.NewFetchResponseTopicPartition()
		part.RecordBatches = make([]byte, size)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: Topic, Partitions: []kmsg.FetchResponseTopicPartition{part}}}
		return resp, nil, true
	})
	req := kmsg.NewPtrFetchRequest()
	req.Version = 11
	return req
}

// LagsWhile hides the records of partition 0 from consumers, as if a follower did not have them.
func (r *Rig) LagsWhile(lags *atomic.Bool) {
	r.Broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: Topic, Partitions: []kmsg.FetchResponseTopicPartition{{}}}}
		return resp, nil, lags.Load()
	})
	r.Broker.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: Topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{{}}}}
		return resp, nil, lags.Load() && req.(*kmsg.ListOffsetsRequest).ReplicaID < 0
	})
}

// RefuseOnce answers the next Produce request with an error, and stores nothing of it.
func RefuseOnce(r *StrictRig, code int16) {
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.ProduceResponse)
		resp.Topics = []kmsg.ProduceResponseTopic{{Topic: Topic, Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: code, BaseOffset: -1}}}}
		return resp, nil, true
	})
}

// MetadataAt returns the metadata of a cluster with one broker, at addr, and no topic.
func MetadataAt(id, addr string, req kmsg.Request) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	host, port, _ := net.SplitHostPort(addr)
	n, _ := strconv.Atoi(port)
	broker := kmsg.NewMetadataResponseBroker()
	broker.Host, broker.Port = host, int32(n)
	resp.ClusterID, resp.Brokers = &id, []kmsg.MetadataResponseBroker{broker}
	return resp
}

// NewQuirkyRig returns a rig before a service that is not quite Kafka. quirk sees each request first,
// and may change it, or end the connection by returning false.
func NewQuirkyRig(t *testing.T, quirk func(client net.Conn, request []byte) bool, change ...func(*proxy.Config)) *Rig {
	t.Helper()
	broker := NewBroker(t)
	addr := ListenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
		go io.Copy(client, server)
		for {
			request, err := ReadFrame(client)
			if err != nil || !quirk(client, request) || !WriteFrame(server, request) {
				return
			}
		}
	})
	r := NewRigBefore(t, broker, []string{addr}, change...)
	r.BrokerAddr = r.Addr().String()
	return r
}

// Refusal returns an answer to a Produce request with the same error for each partition.
func Refusal(req kmsg.Request, code int16) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	for _, asked := range req.(*kmsg.ProduceRequest).Topics {
		topic := kmsg.NewProduceResponseTopic()
		topic.Topic = asked.Topic
		for _, p := range asked.Partitions {
			part := kmsg.NewProduceResponseTopicPartition()
			part.Partition, part.ErrorCode, part.BaseOffset = p.Partition, code, -1
			topic.Partitions = append(topic.Partitions, part)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// ErrorRig has a broker that answers the next batch with an error. stored sets whether it
// stores the batch first.
func ErrorRig(t *testing.T, code int16, stored bool) *Rig {
	r, l := NewLyingRig(t, WithCode(code))
	r.FailNext(l, code, stored)
	return r
}

// WithCode is the lie that a batch has failed with an error code.
func WithCode(code int16) Lie {
	return func(_, answer []byte) ([]byte, bool) { return ErrorInstead(answer, code), false }
}

// FailNext lets l lie about the next batch if that shall be stored. Otherwise the broker refuses it.
func (r *Rig) FailNext(l *LyingRig, code int16, stored bool) {
	if stored {
		l.Once()
		return
	}
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return Refusal(req, code), nil, true })
}

// LoseNextAppend makes the broker answer the next batch like a leader that has appended it, and was then replaced by one
// that lacks it.
func (r *Rig) LoseNextAppend() {
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		return LostAppend(req), nil, true
	})
}

// LostAppend returns the answer of LoseNextAppend.
func LostAppend(req kmsg.Request) kmsg.Response {
	resp := Refusal(req, wire.NotLeaderOrFollower).(*kmsg.ProduceResponse)
	resp.Topics[0].Partitions[0].BaseOffset = 1
	return resp
}

// ErrorInstead returns an answer to Produce version 9 with an error for partition 0. It takes
// the header from answer.
func ErrorInstead(answer []byte, code int16) []byte {
	out := Refusal(ProduceRequest(9, 1, Batch{}), code).AppendTo(bytes.Clone(answer[:9]))
	frame.SetLength(out)
	return out
}

// FailSearches makes the broker answer each Fetch with LEADER_NOT_AVAILABLE, until stop is called.
func (r *Rig) FailSearches() (stop func()) {
	var stopped atomic.Bool
	r.Broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: Topic, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: 5}}}}
		return resp, nil, !stopped.Load()
	})
	return func() { stopped.Store(true) }
}

// CountProduces counts the Produce requests that reach the broker from now on.
func (r *Rig) CountProduces() func() int {
	n := make(chan struct{}, 100)
	r.Broker.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		n <- struct{}{}
		return nil, nil, false
	})
	return func() int { return len(n) }
}

// NewHoldingRig has a broker of the given version. On connections to the bootstrap address,
// answers to Produce requests are delayed until release is closed.
func NewHoldingRig(t *testing.T, version *kversion.Versions, change ...func(*proxy.Config)) (r *Rig, release chan struct{}) {
	t.Helper()
	broker := NewBroker(t, kfake.MaxVersions(version))
	release = make(chan struct{})
	addr := ListenBefore(t, broker.ListenAddrs()[0], HoldAnswers(t, release))
	return NewRigBefore(t, broker, []string{addr}, change...), release
}

// HoldAnswers delays the answers to Produce requests until release is closed.
func HoldAnswers(t *testing.T, release <-chan struct{}) tap.Handler {
	return tap.EachRequest(func(x *tap.Exchange) {
		answer := x.Forward()
		if x.Key == kmsg.Produce {
			select {
			case <-release:
			case <-t.Context().Done():
			}
		}
		x.Answer(answer)
	})
}

// RemakeTopic deletes the topic and creates it again.
func (r *Rig) RemakeTopic(t *testing.T) {
	t.Helper()
	direct := r.Direct(t)
	remove := kmsg.NewPtrDeleteTopicsRequest()
	remove.Version, remove.TopicNames = 4, []string{Topic}
	direct.Ask(remove)
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version = 5
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = Topic, Partitions, 1
	create.Topics = append(create.Topics, topic)
	direct.Ask(create)
}

// ForgetChains drops the bytes of the batches in doubt, as their age would. Retries then go into the old slots.
func (r *Rig) ForgetChains() { r.Relay.Produce.Sweep(time.Now().Add(time.Hour)) }

// InDoubt is an error that reaches the client, and after which its batch may be stored.
const InDoubt = wire.NotEnoughReplicasAfterAppend

// KeepSending makes new writers fill their window, even if a busy machine delays the oldest response.
func (r *Rig) KeepSending() { r.Relay.Produce.Patience.Store(int64(time.Hour)) }
