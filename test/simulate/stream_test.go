package simulate

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// stream is a producer whose application doesn't wait for it. It follows librdkafka:
//
//   - It sends what it has after the linger time, however many requests are in flight. Only a limit
//     in flight makes its batches larger, not a full socket.
//   - A message that has failed goes back to its place in the queue, and blocks the queue during its
//     backoff. It may then be in another batch, unless the producer is idempotent.
//   - If the leader has moved or the connection has ended, the partition also waits for new metadata.
//     If an error names the next leader, it needs no metadata. It never waits for the other requests to the old leader.
//   - It never gives up.
type stream struct {
	w       *world
	plan    streamPlan
	name    string
	parts   []*streamPart
	links   map[int32]*streamLink // by broker, or bootstrapLink
	pid     int64
	asking  bool          // a request for metadata or a producer id is unanswered
	stale   bool          // a partition has no leader
	refresh time.Duration // it asks for no metadata before
	busy    time.Duration // it sends no batch before
	next    int32         // the latest correlation id
	left    int           // messages without a success; with acks=0, that are not sent
	deepest int           // most requests in flight on a connection
}

type streamPart struct {
	index       int32
	messages    []*message
	queue       []*message // those that are made, and neither in flight nor done
	leader      int32      // or noLeader
	leaderEpoch int32      // of the last leader that an error has named
	inFlight    int        // batches
	retried     *message   // the newest one that has failed
}

const (
	noLeader      = -1
	bootstrapLink = -2

	retryBackoff    = 100 * time.Millisecond
	maxRetryBackoff = time.Second
	maxBatchRecords = 1000
	maxBatchBytes   = 1_000_000
)

func newStream(w *world, plan streamPlan) *stream {
	s := &stream{w: w, plan: plan, name: fmt.Sprint("s", plan.id), links: make(map[int32]*streamLink), pid: -1, stale: true, next: firstRequest(plan.id)}
	for index := range int32(w.plan.partitions) {
		s.parts = append(s.parts, &streamPart{index: index, leader: noLeader})
	}
	s.makeMessages()
	return s
}

// pump sends all requests that the producer can send now.
func (s *stream) pump() {
	if s.left == 0 || s.w.over {
		return
	}
	needsID := s.plan.idempotent && s.pid < 0
	if s.stale || needsID {
		s.ask()
	}
	if needsID {
		return
	}
	for _, p := range s.parts {
		for s.produce(p) {
		}
	}
}

// ask requests metadata or a producer id from the bootstrap address.
func (s *stream) ask() {
	if s.asking || s.w.now() < s.refresh {
		return
	}
	l := s.linkTo(bootstrapLink)
	if l == nil {
		return
	}
	s.asking = true
	if !s.stale {
		l.send(kmsg.NewPtrInitProducerIDRequest(), 4, nil)
		return
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(topicName)}}
	l.send(req, 12, nil)
}

// learn takes the leaders from the metadata.
func (s *stream) learn(resp *kmsg.MetadataResponse) {
	s.stale = false
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			s.parts[p.Partition].leader = p.Leader
		}
	}
	if slices.ContainsFunc(s.parts, func(p *streamPart) bool { return p.leader == noLeader }) {
		s.refreshLater()
	}
}

// refreshLater makes the producer ask for metadata after a backoff, unless it is about to.
func (s *stream) refreshLater() {
	if s.stale && s.w.now() < s.refresh {
		return
	}
	s.stale, s.refresh = true, s.w.now()+retryBackoff
	s.w.at(s.refresh, s.pump)
}

// lose notes that a broker may no longer lead a partition.
func (s *stream) lose(p *streamPart, broker int32) {
	if p.leader == broker {
		p.leader = noLeader
		s.refreshLater()
	}
}

// canSend reports whether a partition has a batch to send.
func (s *stream) canSend(p *streamPart) bool {
	if len(p.queue) == 0 || p.leader == noLeader || s.w.now() < p.queue[0].due {
		return false
	}
	// A broker knows five batches of a producer. So new ones wait until the retries are answered.
	waitsForRetry := len(p.queue[0].tries) == 0 && p.retried != nil && p.retried.done == 0
	return !s.plan.idempotent || p.inFlight < s.plan.inFlight && !waitsForRetry
}

// produce sends the next batch of a partition, and reports whether it could.
func (s *stream) produce(p *streamPart) bool {
	if !s.canSend(p) || s.w.now() < s.busy {
		return false
	}
	l := s.linkTo(p.leader)
	if l == nil || s.plan.inFlight > 0 && len(l.unanswered) >= s.plan.inFlight {
		return false
	}
	parts := []*streamPart{p}
	if s.plan.wide {
		parts = slices.DeleteFunc(slices.Clone(s.parts), func(other *streamPart) bool { return other.leader != p.leader || !s.canSend(other) })
	}
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic, topic.TopicID = topicName, topicID
	var batches [][]*message
	for _, part := range parts {
		batch := s.takeBatch(part)
		batches = append(batches, batch)
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: part.index, Records: s.encode(batch)})
		if s.plan.noAcks {
			s.left -= len(batch)
		} else {
			part.inFlight++
		}
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis, req.Topics = -1, 30_000, []kmsg.ProduceRequestTopic{topic}
	if s.plan.noAcks {
		req.Acks = 0
	}
	l.send(req, min(s.plan.version, l.produce), batches)
	if s.plan.sending > 0 {
		s.busy = s.w.now() + s.plan.sending
		s.w.at(s.busy, s.pump)
	}
	return true
}

// takeBatch takes the next batch from a partition's queue.
func (s *stream) takeBatch(p *streamPart) []*message {
	n, fit := 1, cmp.Or(s.plan.batchSize, maxBatchBytes)/(s.plan.padding+200)
	for n < min(len(p.queue), maxBatchRecords, fit) && !p.queue[n-1].endsBatch {
		if m := p.queue[n]; len(m.tries) > 0 && s.w.now() < m.due {
			break
		}
		n++
	}
	batch := slices.Clone(p.queue[:n])
	p.queue = p.queue[n:]
	batch[n-1].endsBatch = s.plan.idempotent
	return batch
}

func (s *stream) encode(batch []*message) []byte {
	first := batch[0]
	header := kmsg.RecordBatch{FirstTimestamp: first.time, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1}
	if s.plan.idempotent {
		header.ProducerID, header.ProducerEpoch, header.FirstSequence = s.pid, 0, int32(first.place)
	}
	if s.w.chance(uint64(s.plan.compressed), "compressed", s.name, int(first.part.index), first.place) {
		header.Attributes = lz4Codec
	}
	var all []kmsg.Record
	for i, m := range batch {
		r := recordOf(m.content)
		r.OffsetDelta, r.TimestampDelta64 = int32(i), m.time-first.time
		if s.plan.padding > 0 {
			r.Headers = append(r.Headers, padding(m.content, s.plan.padding))
		}
		if s.w.plan.change.from == wrongRule {
			r.Headers = append(r.Headers, m.wrongID())
		}
		all = append(all, r)
		header.MaxTimestamp = max(header.MaxTimestamp, m.time)
	}
	header.LastOffsetDelta = int32(len(all) - 1)
	return encodeRecords(header, all)
}

// retry sends a batch again after its backoff.
func (s *stream) retry(batch []*message) {
	if s.plan.sendsPast > 0 {
		s.w.after(s.plan.sendsPast, func() { s.requeue(batch, s.w.now()) })
		return
	}
	s.requeue(batch, s.w.now()+min(retryBackoff<<min(len(batch[0].tries)-1, 4), maxRetryBackoff))
}

// requeue puts a batch back into its partition's queue.
func (s *stream) requeue(batch []*message, due time.Duration) {
	p := batch[0].part
	for _, m := range batch {
		m.due = due
	}
	if p.retried == nil || p.retried.place < batch[0].place {
		p.retried = batch[0]
	}
	p.queue = append(p.queue, batch...)
	slices.SortFunc(p.queue, func(a, b *message) int { return a.place - b.place })
	s.w.at(due, s.pump)
}

// answered processes the answer for a batch.
func (s *stream) answered(l *streamLink, batch []*message, answer kmsg.ProduceResponseTopicPartition) {
	w, p := s.w, batch[0].part
	w.tracef("%s: %s: code %d, offset %d", l.conn.name, describeMessages(batch), answer.ErrorCode, answer.BaseOffset)
	p.inFlight--
	switch answer.ErrorCode {
	case 0:
		s.left -= len(batch)
		w.book.acknowledged(batch, answer.BaseOffset)
		return
	case codeUnknownTopic, codeLeaderNotAvailable, codeNotLeader:
		if next := answer.CurrentLeader; next.LeaderID >= 0 && next.LeaderEpoch > p.leaderEpoch {
			p.leader, p.leaderEpoch = next.LeaderID, next.LeaderEpoch
		}
		s.lose(p, l.broker)
	case codeTimedOut, codeNotEnoughReplicas, codeNotEnoughAfter:
	case codeOutOfOrder:
		// A producer may send five more batches while it retries an older one that is stored. Kafka has then forgotten
		// that one, and refuses it (KAFKA-9199).
		if w.direct && s.plan.idempotent && len(batch[0].offsets) > 0 {
			s.left -= len(batch)
			w.book.acknowledged(batch, -1)
			return
		}
		missing := func(m *message) bool { return m.done == 0 }
		if !s.plan.idempotent || !slices.ContainsFunc(p.messages[:batch[0].place], missing) {
			w.violate("refused: %s: OUT_OF_ORDER_SEQUENCE_NUMBER for %s, although no earlier batch is missing", l.conn.name, batch[0])
		}
	default:
		w.violate("refused: %s: error %d for %s", l.conn.name, answer.ErrorCode, batch[0])
	}
	s.retry(batch)
}

func describeMessages(batch []*message) string {
	if len(batch) == 1 {
		return batch[0].String()
	}
	return fmt.Sprintf("%v…%v", batch[0], batch[len(batch)-1])
}
