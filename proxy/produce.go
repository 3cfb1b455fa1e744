package proxy

import (
	"fmt"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/proxy/topics"
)

const (
	codeNone               = 0
	codeNotLeader          = dedup.CodeNotLeader
	codeRequestTimedOut    = dedup.CodeRequestTimedOut
	codeDuplicateSequence  = 46
	codeUnsupportedVersion = 35
	unknownOffset          = -1
	unknownTimestamp       = -1

	firstProduceVersion = 3  // the first with record batches of magic 2 (KIP-98)
	namesByID           = 13 // the first Produce version that names topics by id (KIP-516)
)

// The bookkeeping for each partition of a request in flight takes memory. Beyond the first few
// partitions it is counted as part of the request.
const (
	fewPartitions  = 64
	partitionBytes = 2048
	// keptPartitions is the number of partitions for which the memory is kept for the next
	// request.
	keptPartitions = 512
)

// routeProduce asks the cores about every batch of a Produce request, and forwards the new
// ones. It is responsible for giving cost back.
func (s *requests) routeProduce(h *wire.RequestHeader, request []byte, c *frame.Chunk, cost int64) error {
	if h.Version < firstProduceVersion {
		s.release(cost)
		return s.refuseOldProduce(h, request)
	}
	s.watch.arrive(s.proxy)
	req := &s.produce
	if err := req.Peek(request[frame.LengthPrefix:]); err != nil {
		s.release(cost)
		return &frame.Error{Reason: fmt.Sprintf("a Produce v%d request can't be read: %v", h.Version, err)}
	}
	if req.Acks == 0 {
		return s.routeUnheard(h, request, cost)
	}
	cost, err := s.reserveProduce(len(request), cost)
	if err != nil {
		return err
	}
	if len(s.producers) > 0 {
		s.forgetIfMany()
	}
	p := s.newPending(h)
	p.reply = replyProduce
	p.keep(request, c, cost)
	for i := range req.Partitions {
		p.batches = append(p.batches, batch{partition: req.Partitions[i].Index})
	}
	err = s.haveUpstream()
	if err == nil {
		err = s.confirmLogin()
	}
	if err == nil {
		s.watchWritten()
		err = s.confirmTopics(p)
	}
	if err == nil {
		err = s.storeByKey(p)
	}
	if err == nil {
		err = s.stampAll(p)
	}
	if err == nil {
		err = s.track(p)
	}
	if err == nil {
		if n := len(req.Partitions); n > 0 && req.Partitions[n-1].TopicIndex == 0 {
			p.topic, p.topicID = req.Partitions[0].Topic, req.Partitions[0].TopicID
		}
		s.raiseAcks(p)
		err = s.dispatch(p)
	}
	if err != nil {
		s.takeBack(p)
		s.letGo(p)
	}
	return err
}

// reserveProduce takes the memory that a Produce request of size bytes needs until it is answered.
// held is what its frame has taken already. After an error it holds nothing.
func (s *requests) reserveProduce(size int, held int64) (cost int64, err error) {
	defer s.doneTaking()
	partitions := len(s.produce.Partitions)
	more := int64(max(0, partitions-fewPartitions))*partitionBytes + s.memoryForKeys()
	if held == 0 {
		more += int64(size)
	}
	if held+more > s.proxy.cfg.MemoryBudget {
		err = &frame.Error{Reason: fmt.Sprintf("a Produce request for %d partitions needs more memory than MEMORY_BUDGET_BYTES=%d", partitions, s.proxy.cfg.MemoryBudget)}
	} else if more > 0 {
		err = s.take(more, held > 0)
	}
	if err != nil {
		s.release(held)
		return 0, err
	}
	return held + more, nil
}

// raisedTimeout is the time that the followers get to acknowledge a batch if its client asked
// only for the leader's acknowledgement, in milliseconds. The client's own timeout was not
// meant for the followers.
const raisedTimeout = 30_000

// raiseAcks makes all in-sync replicas acknowledge a batch that may be sent again. Brokers
// accept a producer id with acks=1 (only clients insist on all). Then they lose acknowledged
// records when the leader dies. The records of a batch with keys would be lost for good, since
// their keys count as stored.
func (s *requests) raiseAcks(p *pending) {
	if s.produce.Acks != 1 || !(s.proxy.cfg.RaiseAcks && p.repeatable()) && !p.hasKeys() {
		return
	}
	body := p.request[frame.LengthPrefix:]
	s.produce.SetAcks(body, -1)
	s.produce.Acks = -1
	s.produce.SetTimeout(body, max(s.produce.TimeoutMillis, raisedTimeout))
	s.proxy.stats.AcksRaised.Add(1)
}

// sequenced reports whether the broker recognises a retry of the batch by its sequence.
func sequenced(part *wire.ProducePartition) bool {
	return part.Problem == wire.BatchOK && part.Batch.ProducerID >= 0 && part.Batch.BaseSequence >= 0 && !part.Batch.Control()
}

// track gets a verdict on every batch that came with a sequence. If one of them has to wait for
// its producer's first batch of that partition, the whole request waits.
func (s *requests) track(p *pending) error {
	leader := s.endpoint.leader.Load()
	var topic topics.Cursor
	producerID := int64(-1)
	for i := range s.produce.Partitions {
		part, b := &s.produce.Partitions[i], &p.batches[i]
		if b.fate != fateUntracked || !sequenced(part) {
			continue
		}
		s.replaceValues(p.request, i)
		if part.Batch.Transactional() {
			b.fate = fateChecked // the broker handles transactions
			continue
		}
		b.tracked.Batch = dedup.Batch{
			Key:   dedup.Key{Topic: topic.Of(s.topics, part), Partition: part.Index, ProducerID: part.Batch.ProducerID},
			Epoch: part.Batch.ProducerEpoch, First: part.Batch.BaseSequence, Last: part.Batch.LastSequence(), CRC: part.Batch.CRC,
			Link: s.link, Leader: leader,
		}
		producerID = part.Batch.ProducerID
	}
	if producerID < 0 {
		return nil
	}
	if s.producerID.Load() != producerID+1 {
		s.producerID.Store(producerID + 1)
	}
	// If the broker stays silent, the session ends. An error for a waiting batch would leave a gap.
	for !s.decide(p) {
		p.waited = true
		s.proxy.stats.Waits.Add(1)
		if err := s.await(nil, nil); err != nil {
			return err
		}
	}
	return nil
}

// isUndecided reports whether the batch has a sequence, and the core has given no verdict yet.
func (b *batch) isUndecided() bool { return b.fate == fateUntracked && b.tracked.Link != 0 }

// decide gets a verdict on the undecided batches. It returns false if some of them have to wait.
func (s *requests) decide(p *pending) bool {
	done := true
	var unknown []int
	for i := range p.batches {
		if !p.batches[i].isUndecided() {
			continue
		}
		switch s.submit(p, i) {
		case dedup.Wait:
			done = false
		case dedup.Ask:
			unknown = append(unknown, i)
		}
	}
	if len(unknown) > 0 {
		s.askKnown(p, unknown)
		for _, i := range unknown {
			b := &p.batches[i]
			if b.fate != fateLocal || b.tracked.Known == dedup.Yes { // otherwise it stays held back
				b.fate, b.own = fateUntracked, false
				done = s.submit(p, i) != dedup.Wait && done
			}
			if b.fate == fateLocal && b.answer.ErrorCode != codeNone && b.notLeader {
				b.reword(codeNotLeader)
			}
		}
	}
	return done
}

// submit asks the core about batch i.
func (s *requests) submit(p *pending, i int) dedup.Kind {
	part, b := &s.produce.Partitions[i], &p.batches[i]
	v := s.proxy.windows.Submit(&b.tracked, s.proxy.seconds())
	b.retry = v.Retry
	if v.Reused {
		s.noteReuse(part, &b.tracked.Batch)
	}
	switch v.Kind {
	case dedup.Forward:
		b.fate = fateTracked
	case dedup.Hold:
		b.answerLocally(failure(v.Code))
		if v.MayBeStale {
			return dedup.Ask
		}
	case dedup.Duplicate:
		// If the topic is not confirmed, only the broker knows whether it still exists, and
		// whether this client may learn what it holds.
		if _, ok := s.confirmed[b.tracked.Key.Topic]; !ok || s.saslSeen.Load() {
			b.fate = fateTracked
			break
		}
		b.answerLocally(wire.PartitionAnswer{BaseOffset: v.Offset, LogAppendTime: unknownTimestamp, LogStartOffset: unknownOffset})
	}
	return v.Kind
}

// dispatch sends p to the broker, answers it, or does both in two parts, as its batches' fates
// say.
func (s *requests) dispatch(p *pending) error {
	s.completeSuccesses(p)
	for i := range p.batches {
		if b := &p.batches[i]; b.fate == fateLocal {
			s.count(b, &s.produce.Partitions[i])
		}
	}
	s.countForwarded(p)
	return s.enqueueParts(p)
}

// enqueueParts puts p in the queue of answers. The part of the request that goes upstream is
// queued for writing.
func (s *requests) enqueueParts(p *pending) error {
	local := 0
	for i := range p.batches {
		if p.batches[i].fate == fateLocal {
			local++
		}
	}
	switch {
	case local == len(p.batches):
		p.answer = append(p.answer[:0], 0, 0, 0, 0)
		p.answer = s.produce.AppendResponse(p.answer, func(i int) wire.PartitionAnswer { return p.batches[i].answer })
		frame.SetLength(p.answer)
		s.enqueueAnswered(p)
		return nil
	case local > 0:
		keep := func(i int) bool { return p.batches[i].fate != fateLocal }
		p.split = s.produce.AppendSplit(append(p.split[:0], 0, 0, 0, 0), p.request[frame.LengthPrefix:], keep)
		frame.SetLength(p.split)
		p.sent = p.split
	}
	s.mu.Lock()
	if s.out.ended.Load() {
		// A retry that comes after the next check must wait until p's copies are open.
		client := s.who.Load().place
		s.proxy.receipts.Ending(client)
		defer s.proxy.receipts.Ended(client)
		if newest, _ := s.begins(p); !newest { // its retry has come since the last check
			s.mu.Unlock()
			return errOvertaken
		}
	}
	s.noteSent(p)
	missed := s.push(p)
	s.watch.queued(p)
	s.follow(p)
	s.unsent = frame.Append(s.unsent, p.sent)
	s.mu.Unlock()
	s.readMissed(missed)
	return nil
}

// takeBack undoes what was decided on a request that is not forwarded after all.
func (s *requests) takeBack(p *pending) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range p.batches {
		if b := &p.batches[i]; b.fate == fateTracked {
			s.proxy.windows.Lost(&b.tracked)
		}
	}
	for i := range p.stamps {
		s.unstamp(&p.stamps[i])
	}
	s.deciding = nil
}

func failure(code int16) wire.PartitionAnswer {
	return wire.PartitionAnswer{ErrorCode: code, BaseOffset: unknownOffset, LogAppendTime: unknownTimestamp, LogStartOffset: unknownOffset}
}

// count tells the counters of a local answer to a batch.
func (s *requests) count(b *batch, part *wire.ProducePartition) {
	if code := b.answer.ErrorCode; code != codeNone {
		s.proxy.stats.Refused.Add(1)
		s.proxy.stats.Clients.Failed(s.name(), code)
		return
	}
	if b.written {
		s.proxy.stats.Stamped.Add(1)
		return
	}
	s.proxy.stats.Duplicates.Add(1)
	s.proxy.stats.BytesSaved.Add(uint64(part.End - part.Start))
	s.proxy.stats.Clients.Retried(s.name())
	how := stats.LeftOut
	if b.tracked.Link != 0 {
		how = stats.Answered
	}
	s.noteStopped(how, part.Topic, part.TopicID, part.Index, b.answer.BaseOffset)
}

// countForwarded tells the counters which batches of p go upstream, and how.
func (s *requests) countForwarded(p *pending) {
	var asTheyCame, stamped, unprotected, protectedRecords uint64
	var how *promised
	for i := range p.batches {
		switch p.batches[i].fate {
		case fateTracked:
			asTheyCame++
		case fateChecked:
			asTheyCame++
			how = inTransaction
		case fateStamped, fateKeyed:
			stamped++
		case fateUntracked:
			unprotected++
			continue
		default:
			continue
		}
		protectedRecords += uint64(max(0, s.produce.Partitions[i].Batch.RecordCount))
	}
	if unprotected > 0 {
		how = s.unstamped()
	}
	s.notePassing(how)
	counters := &s.proxy.stats
	if p.waited {
		counters.Waited.Add(asTheyCame)
	} else if asTheyCame > 0 {
		counters.Forwarded.Add(asTheyCame)
	}
	if stamped > 0 {
		counters.Stamped.Add(stamped)
	}
	if protectedRecords > 0 {
		counters.RecordsProtected.Add(protectedRecords)
	}
	if unprotected > 0 {
		counters.Unprotected.Add(unprotected)
	}
}

// noteReuse counts a batch that has the sequences of a stored one but another CRC. It logs
// this once per producer. Some clients use sequences twice when they send concurrently.
// Brokers then acknowledge records that they never stored.
func (s *requests) noteReuse(part *wire.ProducePartition, b *dedup.Batch) {
	s.proxy.stats.Reused.Add(1)
	if !s.proxy.reuseLogged.first(b.ProducerID) {
		return
	}
	s.log().Warn("sequence reused: a batch has the sequence of a stored one but other content (CRC); either the client encodes its retries anew, or it used the sequence for new records, which are then lost",
		zap.String("topic", s.topics.Name(part.Topic, part.TopicID)), zap.Int32("partition", b.Partition),
		zap.Int64("producer_id", b.ProducerID), zap.Int16("producer_epoch", b.Epoch),
		zap.Int32("first_sequence", b.First), zap.Int32("last_sequence", b.Last))
}
