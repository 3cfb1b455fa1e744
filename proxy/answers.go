package proxy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/upstream"
)

// answers is the half of a session that reads the broker's answers. Its fields are used by its
// own goroutine only.
type answers struct {
	*session
	resumed  int // attempts to repair the upstream connection since its last answer
	asked    wire.Produce
	answered wire.ProduceResponse
	index    partitionIndex
	held     int64    // memory that gathered answers take; see waitForRoom
	resent   []resent // see keepsOrder; kept until a request that was sent only once is answered
}

// protocolError is an answer from the broker that can't be right. The session ends, since
// sending the requests again would not help.
type protocolError struct{ reason string }

func (e *protocolError) Error() string { return e.reason }

// errBrokenOff ends a session whose client got only a part of an answer.
var errBrokenOff = errors.New("the client got only a part of an answer")

// read handles the broker's answers until both sides are done. It may use several upstream
// connections, one after the other.
func (s *answers) read() {
	defer close(s.up.done)
	for {
		up := s.upstream()
		f := frame.New(up, math.MaxInt32, 0, s.flushHeld)
		f.Short = s.tokenAwaited
		err := s.readFrom(f)
		s.flushHeld()
		f.Drop()
		if err == errBrokenOff || err == errCopyRefused || !s.resume(up, err) {
			s.part(err)
			return
		}
	}
}

// heldAnswer is the size of the largest answer that is read into memory as a whole, in bytes.
// Metadata of a million partitions takes some 60 MB.
const heldAnswer = 256 << 20

// readFrom handles the answers of one upstream connection.
func (s *answers) readFrom(f *frame.Reader) error {
	for {
		size, err := f.Head()
		if err != nil {
			return err
		}
		p, err := s.awaiting(f.Word(size))
		if err != nil {
			return err
		}
		switch {
		case p == nil:
			if err := f.Stream(io.Discard, size); err != nil {
				return err
			}
			continue
		case p.reply == replyPass && size > frame.ReadChunk:
			err = s.streamAnswer(f, size)
		case size > heldAnswer:
			err = &protocolError{fmt.Sprintf("the broker announces an answer of %d bytes to %s, but Oncegate has to hold it in memory and accepts at most %d", size, kmsg.NameForKey(p.key), heldAnswer)}
		default:
			err = s.bufferedAnswer(f, p, size)
		}
		if err != nil {
			return err
		}
		s.resumed = 0
		if s.drained() {
			s.finish()
		}
	}
}

// awaiting returns the request that the next answer belongs to. Answers come in the order of
// the requests, and the correlation id confirms it. It returns nil for an answer to a request that
// wants none (acks=0): Kafka gives none, but some services do.
func (s *answers) awaiting(correlationID int32) (*pending, error) {
	s.mu.Lock()
	s.heard++
	if s.pending.size > 0 && s.pending.at(0).reply == replyLocal {
		// One of Oncegate's own answers has to go first. The request goroutine may not have
		// written it yet.
		s.mu.Unlock()
		s.emitReady()
		s.mu.Lock()
	}
	defer s.mu.Unlock()
	if s.pending.size == 0 {
		if s.unheard {
			return nil, nil
		}
		return nil, &protocolError{fmt.Sprintf("the broker answered correlation id %d, but no request is open", correlationID)}
	}
	p := s.pending.at(0)
	if p.correlationID != correlationID && p.reply != replyToken {
		if p.behindUnheard {
			return nil, nil
		}
		return nil, &protocolError{fmt.Sprintf("the broker answered correlation id %d, but the next answer must be to %d", correlationID, p.correlationID)}
	}
	return p, nil
}

// drained reports whether the session isFinished.
func (s *answers) drained() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteQuiet()
	return s.isFinished()
}

func (s *answers) bufferedAnswer(f *frame.Reader, p *pending, size int) error {
	room := int64(0)
	if p.reply == replyRewrite {
		var err error
		if room, err = s.waitForRoom(size); err != nil {
			return err
		}
	}
	answer, _, err := f.Whole(size)
	s.noteRoom(room)
	if err != nil {
		return err
	}
	s.watch.answer(s.proxy, p)
	switch p.reply {
	case replyProduce:
		answer, err = s.settle(p, answer)
	case replyRewrite:
		answer, err = s.rewrite(p, answer)
	case replyAsked:
		if p.key == int16(kmsg.Produce) && wire.CarriesAddresses(p.key, p.version) { // the client may get a part of it
			answer, err = s.rewriteAddresses(p, answer)
		}
		if err == nil {
			p.asked <- bytes.Clone(answer[frame.LengthPrefix:])
		}
	}
	if err != nil {
		return err
	}
	s.emit(answer)
	return nil
}

// streamAnswer forwards a large answer without holding it in memory.
func (s *answers) streamAnswer(f *frame.Reader, size int) error {
	s.flushClient()
	// While this waits for a slow client, nobody notices if the broker closes the connection.
	s.endpoint.disconnected()
	defer s.endpoint.connected()
	s.out.mu.Lock()
	var to io.Writer = s.client
	if s.out.gone.Load() {
		to = io.Discard
	}
	s.out.written.Add(int64(frame.LengthPrefix + size))
	s.out.streaming.Store(true)
	err := f.Stream(to, size)
	s.out.streaming.Store(false)
	s.out.taken.Store(s.out.written.Load())
	s.out.mu.Unlock()
	if err != nil {
		// The client has a part of an answer, and nothing can complete it. Usually the client
		// itself has closed the connection.
		s.log().Debug("the client got only a part of a large answer", zap.Error(err))
		return errBrokenOff
	}
	s.emit(nil)
	return nil
}

// settle reports the broker's answer for each batch to the cores. It returns the frame for the
// client.
func (s *answers) settle(p *pending, answer []byte) ([]byte, error) {
	r := &s.answered
	if err := r.Peek(p.version, answer[frame.LengthPrefix:]); err != nil {
		return nil, &protocolError{fmt.Sprintf("the broker's Produce v%d answer can't be read: %v", p.version, err)}
	}
	if r.NodeEndpoints { // before Oncegate's own answers add theirs
		var err error
		if answer, err = s.rewriteAddresses(p, answer); err != nil {
			return nil, err
		}
		if err := r.Peek(p.version, answer[frame.LengthPrefix:]); err != nil {
			return nil, rewriteError(p, err)
		}
	}
	if p.resent && p.hasOwnSequences() && slices.ContainsFunc(r.Partitions, isRefusedForNow) {
		return nil, errCopyRefused
	}
	if !p.resent {
		s.resent = nil
	}
	byNumber := p.isAbout(r) && s.index.note(p.batches)
	if !byNumber {
		if err := s.asked.Peek(p.request[frame.LengthPrefix:]); err != nil {
			return nil, &protocolError{err.Error()}
		}
	}
	reworded := false
	for j := range r.Partitions {
		told := &r.Partitions[j]
		var i int
		if byNumber {
			i = s.index.find(p.batches, told.Index)
		} else {
			i = s.askedIndex(told, j)
		}
		if i < 0 || i >= len(p.batches) {
			return nil, &protocolError{"the broker's answer names a partition that is not in the request"}
		}
		b := &p.batches[i]
		code, offset := told.ErrorCode, told.BaseOffset
		if p.resent && code == codeNone && b.fate == fateStamped && offset >= 0 && !s.keepsOrder(p, i, offset) {
			return nil, errCopyRefused
		}
		sent := s.howSent(p, i, told)
		if err := s.settleBatch(p, i, told); err != nil {
			return nil, err
		}
		s.setFields(p, i, sent, told, answer)
		if b.own {
			reworded, code, offset = true, b.answer.ErrorCode, b.answer.BaseOffset
		}
		if code != codeNone {
			s.proxy.stats.Clients.Failed(s.name(), code)
		} else if p.resent && b.fate != fateUntracked {
			s.proxy.stats.Rescued.Add(1)
			s.noteStopped(stats.SentAgain, told.Topic, told.TopicID, told.Index, offset)
		} else if b.retry {
			s.proxy.stats.Confirmed.Add(1)
			s.proxy.stats.Clients.Retried(s.name())
			s.noteStopped(stats.Answered, told.Topic, told.TopicID, told.Index, offset)
		}
	}
	for i := range p.batches {
		if f := p.batches[i].fate; f == fateTracked || f == fateStamped || f == fateKeyed {
			return nil, &protocolError{"the broker's answer lacks a partition that is in the request"}
		}
	}
	s.countRepeats(p, r)
	if !reworded && !p.isSplit() {
		return answer, nil
	}
	if byNumber {
		if err := s.asked.Peek(p.request[frame.LengthPrefix:]); err != nil {
			return nil, &protocolError{err.Error()}
		}
	}
	merged := s.asked.AppendMerged(make([]byte, frame.LengthPrefix, len(answer)+64*len(p.batches)), r, answer[frame.LengthPrefix:], func(i int) (wire.PartitionAnswer, bool) {
		return p.batches[i].answer, p.batches[i].own
	})
	frame.SetLength(merged)
	return merged, nil
}

// isSplit reports whether only a part of the client's request went upstream.
func (p *pending) isSplit() bool {
	return len(p.sent) > 0 && &p.sent[0] != &p.request[0]
}

// settleBatch records the broker's answer for a batch.
func (s *answers) settleBatch(p *pending, i int, told *wire.ProduceResponsePartition) error {
	switch p.batches[i].fate {
	case fateStamped:
		s.settleStamped(p, i, told)
	case fateKeyed:
		s.settleKeyed(p, i, told)
	case fateTracked:
		return s.settleTracked(p, i, told)
	}
	return nil
}

// settleTracked records the broker's answer for a batch with its client's own sequences.
func (s *answers) settleTracked(p *pending, i int, told *wire.ProduceResponsePartition) error {
	b := &p.batches[i]
	table, now := s.proxy.windows, s.proxy.seconds()
	switch told.ErrorCode {
	case codeNone:
		table.Stored(&b.tracked, told.BaseOffset, now)
	case codeDuplicateSequence:
		// The broker has the batch, but no longer knows its offset. That is a success. kafkajs
		// takes this code for a failure, so the client never sees it.
		table.Stored(&b.tracked, unknownOffset, now)
		b.retry = true
		b.reword(codeNone)
	case dedup.CodeUnknownTopicOrPartition, dedup.CodeUnknownTopicID:
		if table.IsFirst(&b.tracked) {
			s.proxy.cfg.Cluster.Refresh() // keep the topic's handle: it holds back the batches behind this one
		} else {
			s.topicUnknown(told)
		}
		table.Failed(&b.tracked, told.ErrorCode, now)
	case dedup.CodeOutOfOrderSequence:
		offset, ok, err := s.findForgotten(p, i)
		if err != nil {
			return err
		}
		if !ok {
			table.Failed(&b.tracked, told.ErrorCode, now)
			break
		}
		table.Stored(&b.tracked, offset, now)
		b.retry = true
		b.reword(codeNone)
		b.answer.BaseOffset = offset
	default:
		table.Failed(&b.tracked, told.ErrorCode, now)
	}
	b.fate = fateSettled
	return nil
}

// findForgotten looks in the log for batch i, which a broker called out of order. After a
// restart, a broker remembers only the newest batch of each producer, and takes retries of
// older ones for gaps. If the batch isn't there, the broker's answer counts. If that can't be told
// just now, the session ends, and the client sends the batch again.
func (s *answers) findForgotten(p *pending, i int) (offset int64, ok bool, err error) {
	b := &p.batches[i]
	from, may := s.proxy.windows.MayBeStored(&b.tracked)
	if !may || s.saslSeen.Load() || s.out.gone.Load() || s.asked.Peek(p.request[frame.LengthPrefix:]) != nil {
		return 0, false, nil
	}
	s.flushClient()
	// The client waits meanwhile, also for the answers of its other partitions.
	ctx, cancel := context.WithDeadline(s.ctx, s.proxy.started.Add(time.Duration(p.since)+s.proxy.cfg.GiveUp))
	defer cancel()
	part, cluster := &s.asked.Partitions[i], s.proxy.cfg.Cluster
	topic := s.topics.Name(part.Topic, part.TopicID)
	if !cluster.MayHaveForgotten(ctx, topic, part.Index, b.tracked.ProducerID, b.tracked.Epoch, b.tracked.Last) {
		return 0, false, nil
	}
	offset, found, err := cluster.FindBatch(ctx, topic, part.Index, b.tracked.ProducerID, b.tracked.Epoch, b.tracked.First, from, time.UnixMilli(part.Batch.BaseTimestamp))
	if upstream.IsTemporary(err) {
		s.log().Info("can't tell yet whether a batch that Kafka calls out of order is stored; the client has to send again",
			zap.String("topic", topic), zap.Int32("partition", part.Index), zap.Error(err))
		return 0, false, errCopyRefused
	}
	if err != nil && s.ctx.Err() == nil && s.proxy.gapLogged.first(b.tracked.ProducerID) {
		s.log().Warn("can't read from the topic whether a batch that Kafka calls out of order is stored; the client gets Kafka's error, and may store it twice",
			zap.String("topic", topic), zap.Int32("partition", part.Index), zap.Error(err))
	}
	if err != nil || found == nil {
		return 0, false, nil
	}
	// The client may use a sequence again for an equal message. A retry has its old timestamp.
	old, _ := wire.PeekBatch(found)
	if !old.LogAppendTime() && old.BaseTimestamp != part.Batch.BaseTimestamp {
		return 0, false, nil
	}
	same, _ := records.Same(found, s.asked.Records(p.request[frame.LengthPrefix:], i))
	return offset, same, nil
}

// topicUnknown handles a broker's answer that it doesn't know a topic. The topic may have been
// deleted and created again.
func (s *answers) topicUnknown(told *wire.ProduceResponsePartition) {
	s.topics.Missing(told.Topic)
	s.proxy.cfg.Cluster.Refresh()
}

// lose tells the cores that the batches of p without an answer will get none.
func (s *session) lose(p *pending) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range p.batches {
		b := &p.batches[i]
		switch b.fate {
		case fateTracked:
			s.proxy.windows.Lost(&b.tracked)
		case fateStamped:
			st := &p.stamps[i]
			st.turn.Spoil()
			s.proxy.receipts.Answered(&st.Batch, stamp.Unknown, unknownOffset)
		case fateKeyed:
			p.stamps[i].turn.Spoil()
		default:
			continue
		}
		b.fate = fateSettled
	}
}

// fail records that the client is about to get an error for the batches of p without an
// answer.
func (s *answers) fail(p *pending) {
	s.mu.Lock()
	var missed []unread
	for i := range p.stamps {
		if p.batches[i].fate != fateLocal { // Oncegate has answered the others itself
			missed = append(missed, s.missOne(p, i)...)
		}
	}
	s.mu.Unlock()
	s.readMissed(missed)
}

// askedIndex returns the index in the request of the partition that an answer is for. Brokers
// may order the partitions differently, but mostly they don't.
func (s *answers) askedIndex(told *wire.ProduceResponsePartition, guess int) int {
	if guess < len(s.asked.Partitions) {
		part := &s.asked.Partitions[guess]
		if part.Index == told.Index && part.TopicID == told.TopicID && string(part.Topic) == string(told.Topic) {
			return guess
		}
	}
	return s.asked.Find(told.Topic, told.TopicID, told.Index)
}
