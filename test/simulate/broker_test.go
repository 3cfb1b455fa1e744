package simulate

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// broker is a small model of a Kafka broker. Like Kafka, it processes the requests of a connection
// one after the other.
type broker struct {
	w    *world
	id   int32
	addr string
	up   bool
	busy map[*conn][][]byte // connections with a request in progress, and the frames that wait behind it
}

func (b *broker) ended(c *conn) { delete(b.busy, c) }

func (b *broker) frame(c *conn, frame []byte) {
	queue, busy := b.busy[c]
	if busy {
		b.busy[c] = append(queue, frame)
		return
	}
	b.busy[c] = nil
	b.serve(c, frame)
}

// answered sends an answer and begins with the connection's next request.
func (b *broker) answered(c *conn, frame []byte, extra time.Duration) {
	if frame != nil && !c.cut && !c.gone {
		b.w.net.send(c, frame, extra, nil)
	}
	queue := b.busy[c]
	if len(queue) == 0 {
		delete(b.busy, c)
		return
	}
	b.busy[c] = queue[1:]
	b.serve(c, queue[0])
}

func (b *broker) serve(c *conn, frame []byte) {
	h, err := wire.ParseRequestHeader(frame)
	if err != nil || h.Len < 0 {
		b.w.violate("a broker can't parse the header of a request: key %d version %d: %v", h.Key, h.Version, err)
		return
	}
	req := kmsg.RequestForKey(h.Key)
	req.SetVersion(h.Version)
	if err := req.ReadFrom(frame[h.Len:]); err != nil {
		b.w.violate("a broker can't parse a request: %s v%d: %v", kmsg.NameForKey(h.Key), h.Version, err)
		return
	}
	if !b.admits(c, req) {
		b.w.net.reset(c, false)
		return
	}
	if produce, ok := req.(*kmsg.ProduceRequest); ok {
		b.produce(c, &h, produce)
		return
	}
	b.w.log.mu.Lock()
	resp := b.reply(req)
	b.w.log.mu.Unlock()
	if resp == nil {
		b.w.violate("a broker got an unexpected request: %s", kmsg.NameForKey(h.Key))
		return
	}
	answer := wire.AppendResponse(nil, h.CorrelationID, resp)
	if b.w.book != nil && !b.w.clientsDone() {
		b.w.tracef("broker %d: %s: %s, %d bytes", b.id, c.name, kmsg.NameForKey(h.Key), len(answer))
		b.w.book.questions += len(answer)
	}
	b.answered(c, answer, 0)
}

// answerNow answers the proxy's own requests immediately, in the goroutine that sends them. sarama
// sends some of them while it holds a mutex. If another goroutine then waited for this mutex, the
// bubble's time would stand still, and no answer could arrive.
func (w *world) answerNow(c *conn, frame []byte) []byte {
	h, err := wire.ParseRequestHeader(frame)
	isOwnQuestion := string(h.ClientID) == gateName && h.Key != int16(kmsg.Produce)
	if err != nil || h.Len < 0 || !isOwnQuestion && string(h.ClientID) != lettersClient {
		return nil
	}
	req := kmsg.RequestForKey(h.Key)
	req.SetVersion(h.Version)
	if req.ReadFrom(frame[h.Len:]) != nil || !w.takesNoTime(req) {
		return nil
	}
	w.log.mu.Lock()
	resp := c.peer.(*broker).reply(req)
	w.log.mu.Unlock()
	if resp == nil {
		return nil
	}
	answer := wire.AppendResponse(make([]byte, 4), h.CorrelationID, resp)
	binary.BigEndian.PutUint32(answer, uint32(len(answer)-4))
	return answer
}

// reply returns the response to any request but a write to the topic. It returns nil for unexpected requests.
func (b *broker) reply(req kmsg.Request) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.ApiVersionsRequest:
		return b.apiVersions(req)
	case *kmsg.MetadataRequest:
		if isAboutLetters(req) {
			return b.describeLetters(req)
		}
		return b.metadata(req)
	case *kmsg.ProduceRequest:
		return b.takeLetters(req)
	case *kmsg.InitProducerIDRequest:
		r := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		b.w.log.nextPID++
		r.ProducerID, r.ProducerEpoch = b.w.log.nextPID, 0
		return r
	case *kmsg.SASLHandshakeRequest:
		return b.handshake(req)
	case *kmsg.SASLAuthenticateRequest:
		return authenticate(req)
	case *kmsg.ListOffsetsRequest:
		return b.listOffsets(req)
	case *kmsg.FetchRequest:
		return b.fetch(req)
	case *kmsg.DescribeProducersRequest:
		return b.describeProducers(req)
	case *kmsg.DescribeConfigsRequest:
		return b.describeConfigs(req)
	}
	return nil
}

// describeConfigs says whether the topic is compacted.
func (b *broker) describeConfigs(req *kmsg.DescribeConfigsRequest) kmsg.Response {
	r := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	for _, asked := range req.Resources {
		one := kmsg.NewDescribeConfigsResponseResource()
		one.ResourceType, one.ResourceName = asked.ResourceType, asked.ResourceName
		policy := kmsg.NewDescribeConfigsResponseResourceConfig()
		policy.Name, policy.Value = "cleanup.policy", new("delete")
		if b.w.plan.setting.compacted {
			policy.Value = new("compact")
		}
		one.Configs = append(one.Configs, policy)
		r.Resources = append(r.Resources, one)
	}
	return r
}

func (b *broker) describeProducers(req *kmsg.DescribeProducersRequest) kmsg.Response {
	r := req.ResponseKind().(*kmsg.DescribeProducersResponse)
	for _, t := range req.Topics {
		topic := kmsg.NewDescribeProducersResponseTopic()
		topic.Topic = t.Topic
		for _, index := range t.Partitions {
			one := kmsg.NewDescribeProducersResponseTopicPartition()
			one.Partition = index
			if p := b.w.log.partition(t.Topic, [16]byte{}, index); p == nil || p.leader != b.id {
				one.ErrorCode = codeNotLeader
			} else if b.w.plan.setting.writeOnly {
				one.ErrorCode = wire.TopicAuthorizationFailed
			} else {
				for _, id := range p.order {
					known := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
					known.ProducerID, known.ProducerEpoch, known.LastSequence = id, int32(p.producers[id].epoch), p.producers[id].last
					known.LastTimestamp = p.producers[id].time
					one.ActiveProducers = append(one.ActiveProducers, known)
				}
			}
			topic.Partitions = append(topic.Partitions, one)
		}
		r.Topics = append(r.Topics, topic)
	}
	return r
}

func (b *broker) apiVersions(req *kmsg.ApiVersionsRequest) kmsg.Response {
	r := req.ResponseKind().(*kmsg.ApiVersionsResponse)
	for _, k := range []struct {
		key      kmsg.Key
		min, max int16
	}{
		{kmsg.Produce, 0, 13}, {kmsg.Metadata, 0, 12}, {kmsg.ApiVersions, 0, 3},
		{kmsg.InitProducerID, 0, 4}, {kmsg.ListOffsets, 1, 7}, {kmsg.Fetch, 4, 11}, {kmsg.DescribeProducers, 0, 0},
		{kmsg.DescribeConfigs, 1, 4},
	} {
		one := kmsg.NewApiVersionsResponseApiKey()
		one.ApiKey, one.MinVersion, one.MaxVersion = int16(k.key), k.min, k.max
		r.ApiKeys = append(r.ApiKeys, one)
	}
	if b.w.plan.setting.logins {
		for _, key := range []kmsg.Key{kmsg.SASLHandshake, kmsg.SASLAuthenticate} {
			r.ApiKeys = append(r.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: int16(key), MaxVersion: 1})
		}
	}
	return r
}

var topicID = [16]byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}

const topicName = "orders"

// metadata returns the brokers that are up and the leaders. All brokers return the same.
func (b *broker) metadata(req *kmsg.MetadataRequest) kmsg.Response {
	r := req.ResponseKind().(*kmsg.MetadataResponse)
	up := make(map[int32]bool)
	for _, one := range b.w.brokers {
		if up[one.id] = one.up; one.up {
			m := kmsg.NewMetadataResponseBroker()
			m.NodeID, m.Host, m.Port = one.id, fmt.Sprintf("b%d", one.id), 9092
			r.Brokers = append(r.Brokers, m)
		}
	}
	asked := req.Topics
	if asked == nil { // all topics
		asked = []kmsg.MetadataRequestTopic{{TopicID: topicID}}
	}
	for _, t := range asked {
		one := kmsg.NewMetadataResponseTopic()
		one.Topic = t.Topic
		if t.TopicID == topicID {
			one.Topic = new(topicName)
		}
		if one.Topic == nil || *one.Topic != topicName {
			one.ErrorCode = codeUnknownTopic
			r.Topics = append(r.Topics, one)
			continue
		}
		one.TopicID = topicID
		if req.IncludeTopicAuthorizedOperations && b.w.plan.setting.listsRights {
			one.AuthorizedOperations = 1<<kmsg.ACLOperationRead | 1<<kmsg.ACLOperationWrite | 1<<kmsg.ACLOperationDescribe
			if b.w.plan.setting.writeOnly {
				one.AuthorizedOperations &^= 1 << kmsg.ACLOperationRead
			}
		}
		for _, p := range b.w.log.partitions {
			part := kmsg.NewMetadataResponseTopicPartition()
			part.Partition, part.Leader, part.LeaderEpoch = p.index, p.leader, p.leaderEpoch
			part.Replicas, part.ISR = []int32{0}, []int32{0}
			if !up[p.leader] {
				part.Leader, part.ErrorCode = -1, codeLeaderNotAvailable
			}
			one.Partitions = append(one.Partitions, part)
		}
		r.Topics = append(r.Topics, one)
	}
	return r
}

// produce appends the batches of a request after a delay, and answers after another one.
func (b *broker) produce(c *conn, h *wire.RequestHeader, req *kmsg.ProduceRequest) {
	w := b.w
	client := w.sender(h)
	w.after(w.halfOfWork(req, c.name, 2, c.sent[fromProxy]), func() {
		if !b.up {
			return
		}
		strike := w.moment(taken, where{conn: c, broker: b, client: client})
		if !b.up || c.gone && !strike.stray {
			return
		}
		held := strike.uncommitted
		if held > 0 {
			w.holdUncommitted(req, held)
		}
		resp := req.ResponseKind().(*kmsg.ProduceResponse)
		var pending []*waiting
		refused := false
		for _, t := range req.Topics {
			topic := kmsg.NewProduceResponseTopic()
			topic.Topic, topic.TopicID = t.Topic, t.TopicID
			for _, part := range t.Partitions {
				one := kmsg.NewProduceResponseTopicPartition()
				one.Partition, one.LogAppendTime, one.BaseOffset, one.LogStartOffset = part.Partition, -1, -1, 0
				if strike.code != 0 {
					one.ErrorCode = strike.code
					if w.book != nil && !isProbe(part.Records) {
						w.book.refused(part.Partition, part.Records)
					}
				} else {
					b.append(c, t.Topic, t.TopicID, &part, &one)
				}
				refused = refused || one.ErrorCode != 0
				topic.Partitions = append(topic.Partitions, one)
			}
			resp.Topics = append(resp.Topics, topic)
		}
		if req.Acks == 0 && refused {
			w.net.reset(c, false) // with acks=0, Kafka can't report an error in any other way
			return
		}
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				if one := &resp.Topics[i].Partitions[j]; one.ErrorCode == 0 {
					p := w.log.partition(resp.Topics[i].Topic, resp.Topics[i].TopicID, one.Partition)
					pending = append(pending, &waiting{p: p, answer: one})
					p.waiting = append(p.waiting, pending[len(pending)-1])
				}
			}
		}
		strike = w.moment(appended, where{conn: c, broker: b, client: client})
		if strike.code != 0 {
			for _, one := range pending {
				one.answer.ErrorCode = strike.code
				if strike.code != codeNotLeader { // only its offset is relied on
					one.answer.BaseOffset = -1
				}
			}
		}
		w.after(w.halfOfWork(req, c.name, 3, c.sent[fromProxy])+strike.delay+held, func() {
			for _, one := range pending {
				one.p.waiting = slices.DeleteFunc(one.p.waiting, func(x *waiting) bool { return x == one })
			}
			if !b.up || req.Acks == 0 {
				if b.up {
					b.skip(c)
				}
				return
			}
			strike := w.moment(answered, where{conn: c, broker: b, client: client})
			b.nameLeaders(resp)
			b.answered(c, w.bug.answer(w, h.CorrelationID, resp), strike.delay)
		})
	})
}

// nameLeaders adds the next leader to each NOT_LEADER_OR_FOLLOWER, if the plan asks for that.
func (b *broker) nameLeaders(resp *kmsg.ProduceResponse) {
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			one := &t.Partitions[i]
			if !b.w.plan.setting.namesLeaders || one.ErrorCode != codeNotLeader {
				continue
			}
			p := b.w.log.partitions[one.Partition]
			one.CurrentLeader.LeaderID, one.CurrentLeader.LeaderEpoch = p.leader, p.leaderEpoch
			resp.Brokers = append(resp.Brokers, kmsg.ProduceResponseBroker{NodeID: p.leader, Host: fmt.Sprintf("b%d", p.leader), Port: 9092})
		}
	}
}

// skip begins with the connection's next request without an answer to this one.
func (b *broker) skip(c *conn) {
	queue := b.busy[c]
	if len(queue) == 0 {
		delete(b.busy, c)
		return
	}
	b.busy[c] = queue[1:]
	b.serve(c, queue[0])
}

// append checks a batch and appends it. It writes the result into answer.
func (b *broker) append(c *conn, topic string, id [16]byte, part *kmsg.ProduceRequestTopicPartition, answer *kmsg.ProduceResponseTopicPartition) {
	p := b.w.log.partition(topic, id, part.Partition)
	switch {
	case p == nil:
		answer.ErrorCode = codeUnknownTopic
		return
	case p.leader != b.id:
		answer.ErrorCode = codeNotLeader
		return
	}
	b.w.log.mu.Lock()
	end := len(p.log)
	code, offset := p.append(part.Records)
	p.tried = append(p.tried, part.Records)
	b.w.log.mu.Unlock()
	b.w.tracef("broker %d: %s: partition %d: %s: code %d offset %d", b.id, c.name, p.index, describeBatch(part.Records), code, offset)
	if b.w.book != nil && len(p.log) > end {
		b.w.book.stored(p.index, offset, part.Records)
	}
	answer.ErrorCode, answer.BaseOffset = code, offset
	if code == 0 && len(p.log) == end { // for a duplicate, Kafka returns the newest timestamp of the original
		answer.LogAppendTime = p.newestTimes[offset]
	}
}

// stop ends the broker and resets all its connections.
func (b *broker) stop() {
	b.w.log.mu.Lock()
	b.up = false
	b.w.log.mu.Unlock()
	b.w.net.mu.Lock()
	b.w.net.down[b.addr] = true
	all := slices.Clone(b.w.net.all)
	b.w.net.mu.Unlock()
	for _, c := range all {
		if c.dialer && c.addr == b.addr {
			b.w.net.reset(c, false)
			c.gone = true
		}
	}
	b.busy = make(map[*conn][][]byte)
}

// start starts the broker again. With forgetful, it has read a snapshot that contains only the last
// batch of each producer.
func (b *broker) start(forgetful bool) {
	b.w.log.mu.Lock()
	defer b.w.log.mu.Unlock()
	b.up = true
	b.w.net.mu.Lock()
	delete(b.w.net.down, b.addr)
	b.w.net.mu.Unlock()
	if forgetful {
		for _, p := range b.w.log.partitions {
			if p.leader == b.id {
				p.forget()
			}
		}
	}
}

// listOffsets returns the end of the log, its start, or the offset of a time. In a plan without ids
// or streams, the records' timestamps have nothing to do with the clock, so each time is at the start.
func (b *broker) listOffsets(req *kmsg.ListOffsetsRequest) kmsg.Response {
	r := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	for _, t := range req.Topics {
		topic := kmsg.NewListOffsetsResponseTopic()
		topic.Topic = t.Topic
		for _, asked := range t.Partitions {
			part := kmsg.NewListOffsetsResponseTopicPartition()
			part.Partition, part.Offset, part.ErrorCode = asked.Partition, 0, b.leads(t.Topic, asked.Partition)
			switch p := b.w.log.partition(t.Topic, [16]byte{}, asked.Partition); {
			case part.ErrorCode != 0:
			case asked.Timestamp == -1 && req.ReplicaID >= 0 && p.uncommitted != nil:
				part.Offset = int64(len(p.log) + len(values(p.uncommitted)))
			case asked.Timestamp == -1:
				part.Offset = int64(len(p.log))
			case asked.Timestamp >= 0 && (b.w.ledger != nil || b.w.hasStreams()):
				part.Offset = p.offsetAt(asked.Timestamp)
			}
			topic.Partitions = append(topic.Partitions, part)
		}
		r.Topics = append(r.Topics, topic)
	}
	return r
}

// fetch returns one batch of each partition: a reader must send further requests for the rest. With
// streams these take time, so it returns as much as the reader asks for.
func (b *broker) fetch(req *kmsg.FetchRequest) kmsg.Response {
	b.w.fetches++
	r := req.ResponseKind().(*kmsg.FetchResponse)
	for _, t := range req.Topics {
		topic := kmsg.NewFetchResponseTopic()
		topic.Topic = t.Topic
		for _, asked := range t.Partitions {
			part := kmsg.NewFetchResponseTopicPartition()
			part.Partition, part.ErrorCode = asked.Partition, b.leads(t.Topic, asked.Partition)
			if b.w.plan.setting.writeOnly {
				part.ErrorCode = wire.TopicAuthorizationFailed
			}
			if part.ErrorCode == 0 {
				p := b.w.log.partitions[asked.Partition]
				part.HighWatermark, part.LastStableOffset = int64(len(p.log)), int64(len(p.log))
				for _, batch := range b.w.bug.readable(p) {
					if h, _ := wire.PeekBatch(batch); h.BaseOffset+int64(h.LastOffsetDelta) >= asked.FetchOffset {
						part.RecordBatches = append(part.RecordBatches, b.w.bug.fetched(p, batch)...)
						if !b.w.hasStreams() || len(part.RecordBatches) >= int(asked.PartitionMaxBytes) {
							break
						}
					}
				}
			}
			topic.Partitions = append(topic.Partitions, part)
		}
		r.Topics = append(r.Topics, topic)
	}
	return r
}

// leads returns 0 if the broker is the partition's leader, and otherwise the error code.
func (b *broker) leads(topic string, index int32) int16 {
	switch p := b.w.log.partition(topic, [16]byte{}, index); {
	case p == nil:
		return codeUnknownTopic
	case p.leader != b.id:
		return codeNotLeader
	}
	return 0
}
