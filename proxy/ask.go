package proxy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/upstream"
)

// Oncegate sends some requests of its own over a session's upstream connection, between the
// client's requests. The client does not see the answers.
//
// If the client has logged in to the broker itself, this is the only way to ask a broker
// anything: the request then runs with the client's rights. So Oncegate gets producer ids and
// topic ids without a login of its own.

// question sends a request of Oncegate's own over the session's connection, and waits for the
// answer.
func (s *requests) question(req kmsg.Request) ([]byte, error) {
	const correlationID = wire.OwnCorrelationID
	request := wire.AppendRequest(make([]byte, frame.LengthPrefix), correlationID, s.name(), req)
	frame.SetLength(request)

	answer := make(chan []byte, 1)
	p := s.newPending(&wire.RequestHeader{Key: req.Key(), Version: req.GetVersion(), CorrelationID: correlationID})
	p.reply, p.asked = replyAsked, answer
	p.keep(request, nil, 0)
	s.forward(p, request)
	s.flush()
	select {
	case a := <-answer:
		return a, nil
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}

// ask sends a batch for partition i in a request of Oncegate's own. The answer has one partition.
func (s *requests) ask(i int, b []byte) (*kmsg.ProduceResponse, error) {
	part := &s.produce.Partitions[i]
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = s.produce.Header.Version, -1, raisedTimeout
	topic, one := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	topic.Topic, topic.TopicID = string(part.Topic), part.TopicID
	one.Partition, one.Records = part.Index, b
	topic.Partitions = append(topic.Partitions, one)
	req.Topics = append(req.Topics, topic)
	resp, err := s.askBroker(req)
	if err != nil {
		return nil, err
	}
	if r := resp.(*kmsg.ProduceResponse); len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 {
		return r, nil
	}
	return nil, sarama.ErrIncompleteResponse
}

// askBroker sends a request, and decodes the answer.
func (s *requests) askBroker(req kmsg.Request) (kmsg.Response, error) {
	a, err := s.question(req)
	if err != nil {
		return nil, err
	}
	resp, err := wire.DecodeResponse(req.Key(), req.GetVersion(), a)
	if err != nil {
		s.stopStamping(fmt.Sprintf("their answer can't be read: %v", err))
		return nil, errUnstampable
	}
	return resp, nil
}

// confirmTopics asks the brokers, once in each session, whether a topic is still the one that
// Oncegate knew. Other sessions' connections can't tell: they may hang, while the broker has
// restarted with another log. As long as a topic is not confirmed, only the broker answers
// retries. If the client has logged in to the broker itself, this is only for stamps.
func (s *requests) confirmTopics(p *pending) error {
	if s.saslSeen.Load() {
		if !s.proxy.cfg.Stamp || !s.anyStampable(p) {
			return nil
		}
		if err := s.checkBroker(); err != nil && err != errUnstampable {
			return err
		}
		if s.unstampable.Load() {
			return nil
		}
	} else if s.proxy.cfg.Cluster.Guarded() {
		return nil
	}
	last := -1
	var names []string
	var unnamed [][16]byte
	for i := range s.produce.Partitions {
		part := &s.produce.Partitions[i]
		if part.TopicIndex == last {
			continue
		}
		last = part.TopicIndex
		if _, ok := s.confirmed[s.topics.Known(part.Topic, part.TopicID)]; ok {
			continue
		}
		if name := s.topics.Name(part.Topic, part.TopicID); name != "" {
			names = append(names, name)
		} else {
			unnamed = append(unnamed, part.TopicID)
		}
	}
	if len(unnamed) > 0 {
		more, err := s.askNames(unnamed)
		if err != nil && err != errUnstampable {
			return err
		}
		names = append(names, more...)
	}
	if len(names) == 0 {
		return nil
	}
	s.flush()
	var err error
	onOwnStack(func() { err = s.askTopics(names...) })
	if err == errNoTopic && s.saslSeen.Load() {
		s.refuseRetries(p)
	}
	switch err {
	case nil:
	case errNoTopic, sarama.ErrTopicAuthorizationFailed, errUnstampable: // the broker will tell the client
		return nil
	default:
		return err
	}
	s.confirm(names)
	return nil
}

func (s *requests) confirm(names []string) {
	if s.confirmed == nil || len(s.confirmed) >= mostConfirmed {
		s.confirmed = make(map[uint32]struct{})
	}
	for _, name := range names {
		s.confirmed[s.topics.Handle([]byte(name), [16]byte{})] = struct{}{}
	}
}

// mostConfirmed is how many confirmed topics a session remembers, besides those of its last
// request.
const mostConfirmed = 1000

// withTopicIDs is the first Metadata version with topic ids (KIP-516, Kafka 2.8).
const withTopicIDs = 10

// newest returns the newest version of a request that the broker accepts, −1 if it doesn't know
// the request. Then it would close the connection. The answer is kept until a connection to the
// broker breaks.
func (s *requests) newest(key kmsg.Key) (int16, error) {
	leader, known := s.endpoint.leader.Load(), s.endpoint.versions.Load()
	if known == nil || known.leader != leader {
		resp, err := s.askBroker(kmsg.NewPtrApiVersionsRequest())
		if err != nil {
			return -1, err
		}
		known = &versions{leader, make(map[kmsg.Key]int16)}
		for _, k := range resp.(*kmsg.ApiVersionsResponse).ApiKeys {
			known.newest[kmsg.Key(k.ApiKey)] = k.MaxVersion
		}
		s.endpoint.versions.Store(known)
	}
	if v, ok := known.newest[key]; ok {
		return v, nil
	}
	return -1, nil
}

// nameOf returns the name of a batch's topic, "" if there is no such topic. Oncegate may have to
// ask for it, if the client uses only the topic's id.
func (s *requests) nameOf(part *wire.ProducePartition) (name string, err error) {
	if name := s.topics.Name(part.Topic, part.TopicID); name != "" {
		return name, nil
	}
	s.flush()
	if s.saslSeen.Load() {
		_, err = s.askNames([][16]byte{part.TopicID})
	} else {
		err = s.proxy.cfg.Cluster.AskName(part.TopicID)
	}
	return s.topics.Name(part.Topic, part.TopicID), err
}

// manyProducers is how many producers a broker may list in one answer, as far as that can be
// foreseen. Some partitions have had thousands of them.
const manyProducers = 10_000

// askKnown asks the broker whether it knows the producers of these batches.
func (s *requests) askKnown(p *pending, about []int) {
	if s.proxy.cfg.Dialer.Emulates() { // the broker knows no producer, even if it can't say so
		for _, i := range about {
			p.batches[i].tracked.Known = dedup.No
		}
		return
	}
	s.flush()
	select {
	case s.endpoint.asking <- struct{}{}:
		defer func() { <-s.endpoint.asking }()
	case <-time.After(time.Second): // others wait for a slow answer; that must not hold up this client
	}
	for n := 1; len(about) > 0; {
		n = min(n, len(about))
		listed := s.askProducers(p, about[:n])
		about = about[n:]
		n = max(1, manyProducers/(1+listed/n))
	}
}

// askProducers is askKnown with one request (DescribeProducers, KIP-664, Kafka 2.8). It returns
// how many producers the broker has listed.
func (s *requests) askProducers(p *pending, about []int) (listed int) {
	answer := func(i int, a dedup.Answer) { p.batches[i].tracked.Known = a }
	type place struct {
		topic string
		index int32
	}
	asked := make(map[place]int, len(about))
	req := kmsg.NewPtrDescribeProducersRequest()
	version, err := s.newest(kmsg.DescribeProducers)
	var topic string // the name of the topic with this index in the request
	var unnamed error
	of := -1
	for _, i := range about {
		answer(i, dedup.NeverTells)
		part := &s.produce.Partitions[i]
		if version < 0 || err != nil {
			continue
		}
		if part.TopicIndex != of {
			topic, unnamed = s.nameOf(part)
			of = part.TopicIndex
		}
		switch {
		case unnamed != nil:
			answer(i, dedup.No)
		case topic != "":
			asked[place{topic, part.Index}] = i
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != topic {
				req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic})
			}
			last := &req.Topics[len(req.Topics)-1]
			last.Partitions = append(last.Partitions, part.Index)
		}
	}
	if len(asked) == 0 {
		return 0
	}
	resp, err := s.askBroker(req)
	if err != nil {
		return 0
	}
	for _, t := range resp.(*kmsg.DescribeProducersResponse).Topics {
		for _, told := range t.Partitions {
			i, ok := asked[place{t.Topic, told.Partition}]
			if !ok {
				continue
			}
			listed += len(told.ActiveProducers)
			p.batches[i].notLeader = told.ErrorCode == codeNotLeader
			known := slices.ContainsFunc(told.ActiveProducers, func(one kmsg.DescribeProducersResponseTopicPartitionActiveProducer) bool {
				return one.ProducerID == p.batches[i].tracked.ProducerID
			})
			if known {
				answer(i, dedup.Yes)
			} else if told.ErrorCode == codeNone || kerr.IsRetriable(kerr.ErrorForCode(told.ErrorCode)) {
				answer(i, dedup.No)
			}
		}
	}
	return listed
}

// checkBroker makes sure that the broker knows what Oncegate has to ask it with the client's
// login.
func (s *requests) checkBroker() error {
	initProducerID, err := s.newest(kmsg.InitProducerID)
	if err != nil {
		return err
	}
	metadata, err := s.newest(kmsg.Metadata)
	if err != nil {
		return err
	}
	if initProducerID < 0 {
		s.stopStamping("they don't know InitProducerId")
	} else if metadata < withTopicIDs {
		s.stopStamping("they are older than Kafka 2.8, so Oncegate needs a login of its own (UPSTREAM_SASL_MECHANISM)")
	}
	return nil
}

// errNoTopic means that a topic does not exist.
var errNoTopic = errors.New("there is no such topic")

// askTopics asks for the ids of topics. The session's topics learn them. It asks the broker that the
// session writes to: another one may not know yet that a topic was deleted and created again.
func (s *requests) askTopics(names ...string) error {
	passed, cluster := s.saslSeen.Load(), s.proxy.cfg.Cluster
	if !passed {
		if cluster.Guarded() {
			return nil
		}
		for _, name := range names {
			cluster.Watch(name)
		}
		if v, err := s.newest(kmsg.Metadata); v < withTopicIDs {
			return err
		}
	}
	resp, err := s.askBroker(upstream.AboutTopics(withTopicIDs, names))
	if err != nil {
		return err
	}
	r := resp.(*kmsg.MetadataResponse)
	if id := r.ClusterID; id != nil && !s.topics.BelongTo(strings.Clone(*id)) { // the client has to connect again
		s.proxy.noteCluster(strings.Clone(*id))
		s.kill()
		return s.ctx.Err()
	}
	var known []string
	missing := errNoTopic
	for _, t := range r.Topics {
		switch {
		case t.ErrorCode == codeTopicAuthorization:
			missing = sarama.ErrTopicAuthorizationFailed
		case t.ErrorCode != codeNone || t.Topic == nil:
		case t.TopicID == [16]byte{} && passed:
			s.stopStamping("they have no topic ids, so Oncegate needs a login of its own (UPSTREAM_SASL_MECHANISM)")
			return errUnstampable
		default:
			name := strings.Clone(*t.Topic)
			s.topics.Learn(name, t.TopicID)
			cluster.NoteLeaders(name, &t)
			known = append(known, name)
		}
	}
	s.confirm(known)
	if len(known) < len(names) {
		return missing
	}
	return nil
}

// askNames asks for the names of topics whose ids a client knows, and Oncegate doesn't. That
// happens after a start of Oncegate. The session's topics learn them.
func (s *requests) askNames(ids [][16]byte) (names []string, err error) {
	resp, err := s.askBroker(upstream.AboutTopics(upstream.AcceptsIDs, nil, ids...))
	if err != nil {
		return nil, err
	}
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		if t.ErrorCode == codeNone && t.Topic != nil {
			name := strings.Clone(*t.Topic)
			s.topics.Learn(name, t.TopicID)
			names = append(names, name)
		}
	}
	return names, nil
}

// askProducerID gets a producer id with the client's login. It asks again while the broker waits
// for a block of them from the controller. Brokers call that COORDINATOR_LOAD_IN_PROGRESS, and
// the first releases of Kafka 3 REQUEST_TIMED_OUT. If Kafka has no idempotence, Oncegate gives out
// the id itself.
func (s *requests) askProducerID() (id int64, epoch int16, err error) {
	if s.proxy.cfg.Dialer.Emulates() {
		return s.proxy.cfg.Cluster.LeaseProducerID("")
	}
	if s.endpoint.mute.is() {
		s.stopStamping("they give no answer to InitProducerId")
		return 0, 0, errUnstampable
	}
	deadline := time.Now().Add(s.proxy.cfg.GiveUp)
	for wait := 10 * time.Millisecond; ; wait = min(2*wait, 500*time.Millisecond) {
		asked := time.Now()
		resp, err := s.askBroker(kmsg.NewPtrInitProducerIDRequest())
		s.endpoint.mute.note(asked, err == nil)
		if err != nil {
			return 0, 0, err
		}
		r := resp.(*kmsg.InitProducerIDResponse)
		switch err := kerr.ErrorForCode(r.ErrorCode); {
		case err == nil:
			return r.ProducerID, r.ProducerEpoch, nil
		case !kerr.IsRetriable(err):
			s.stopStamping(fmt.Sprintf("they answer %v to the client's user, who needs WRITE on a topic", err))
			return 0, 0, errUnstampable
		case time.Now().Add(wait).After(deadline):
			return 0, 0, errors.New("the broker is still waiting for producer ids")
		}
		select {
		case <-time.After(wait):
		case <-s.ctx.Done():
			return 0, 0, s.ctx.Err()
		}
	}
}

// findBatch is Cluster.FindBatch with the client's rights.
func (s *requests) findBatch(ctx context.Context, topic string, index int32, producerID int64, epoch int16, first int32, from int64, since time.Time) (offset int64, batch []byte, err error) {
	ask := func(_ context.Context, req kmsg.Request) (kmsg.Response, error) { return s.askBroker(req) }
	return upstream.FindBatchBy(ctx, ask, topic, index, producerID, epoch, first, from, since)
}

// stopStamping makes the session's further batches pass as they come.
func (s *session) stopStamping(why string) {
	s.unstampable.Store(true)
	s.noteUnstampable(fmt.Errorf("%w: %s", upstream.ErrNoProducerIDs, why))
}
