package proxy

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/keyed"
)

// A client with acks=0 gets no answer, and never sends a batch again. But a key counts as stored only
// on the broker's word. So Oncegate writes the batches with keys in a request of its own, with acks=all,
// and does what a client would do after an error. The client's next request waits meanwhile. If that
// fails, the batch goes to the broker as it came: a duplicate is better than a loss.

var keysNotInTime = notices.Notice{
	What:   "messages with acks=0 are stored without a look at their keys while the keys or Kafka's replicas are not available, since their client would not send them again",
	Remedy: "set acks=all in the client",
}

var keysTooSlow = notices.Notice{
	What:   "a client with acks=0 sends faster than its keys can be checked, one request for each round trip; its messages are stored later and later",
	Remedy: "let the client send larger batches (linger.ms)",
}

// behindFor is how long such a client may be ahead before Oncegate says so.
const behindFor = 5 * time.Second

// noticeBacklog says if the client has been ahead for long. It gets no answers, so it can't notice.
func (s *requests) noticeBacklog() {
	switch now := s.proxy.now(); {
	case !s.hasBacklog(now):
		s.aheadSince = 0
	case s.aheadSince == 0:
		s.aheadSince = now
	case now-s.aheadSince > int64(behindFor):
		s.noticeClient(keysTooSlow)
	}
}

const (
	unheardAttempts = 5
	// unheardTimeout is the time that the followers get, in milliseconds. The client has not asked
	// to wait for them.
	unheardTimeout = 5000
	// After a trouble that has taken time, or a producer id, a partition's keys are not used for
	// pauseFactor times as long, within these limits.
	pauseFactor   = 4
	shortestPause = time.Second
	longestPause  = 30 * time.Second
)

// unheard is one batch of a request with acks=0.
type unheard struct {
	next     unheardStep
	appended bool   // the leader has it, or it was on a connection that broke. That is all that acks=0 gets
	lags     bool   // the partition has too few replicas, or slow ones
	stored   []bool // for each record: an attempt has found it stored; nil if none is
}

// unheardStep is what is yet to be done with such a batch.
type unheardStep uint8

const (
	stepWrite  unheardStep = iota // store it by its keys
	stepNone                      // it is stored, or refused
	stepPass                      // forward it, since it has no keys to use
	stepGiveUp                    // forward it, though it has
)

// routeUnheard handles a Produce request with acks=0. It is responsible for giving cost back.
func (s *requests) routeUnheard(h *wire.RequestHeader, request []byte, cost int64) (err error) {
	forKeys := s.memoryForKeys()
	switch {
	case forKeys == 0 || s.saslSeen.Load():
		s.passUnheard(request, s.noticeUnheard)
	case int64(len(request))+int64(len(s.produce.Partitions))*partitionBytes+forKeys > s.proxy.cfg.MemoryBudget:
		s.passUnheard(request, func(part *wire.ProducePartition, rule *keyed.Rule) {
			if rule != nil {
				s.skipKeys(part, keysUnreadable)
			}
		})
	default:
		if cost, err = s.reserveProduce(len(request), cost); err == nil {
			s.noticeBacklog()
			err = s.storeUnheard(h, request)
		}
	}
	s.passed(cost)
	return err
}

// passUnheard forwards a request with acks=0. Oncegate learns nothing, and promises nothing. It calls
// note for each batch, with the topic's rule or nil.
func (s *requests) passUnheard(request []byte, note func(*wire.ProducePartition, *keyed.Rule)) {
	s.proxy.stats.Unprotected.Add(uint64(len(s.produce.Partitions)))
	s.notePassing(notAnswered)
	for i := range s.produce.Partitions {
		s.replaceValues(request, i)
		if part := &s.produce.Partitions[i]; s.proxy.keys != nil {
			note(part, s.keyRule(part.Topic, part.TopicID))
		}
	}
	s.forward(nil, request)
}

// noticeUnheard says why a rule is not applied to a batch with acks=0.
func (s *requests) noticeUnheard(part *wire.ProducePartition, rule *keyed.Rule) {
	switch {
	case rule == nil:
	case rule.Observe:
		s.skipKeys(part, keysUnanswered)
	case s.saslSeen.Load():
		s.skipKeys(part, keysNeedALogin)
	}
}

// storeUnheard stores the batches of a request with acks=0 by their keys, and forwards the others.
func (s *requests) storeUnheard(h *wire.RequestHeader, request []byte) error {
	s.mu.Lock()
	s.renewal.withoutAcks = true
	s.mu.Unlock()
	var asked wire.Produce
	if err := asked.Peek(request[frame.LengthPrefix:]); err != nil {
		return err
	}
	k, began, all := s.proxy.keys, time.Now(), make([]unheard, len(asked.Partitions))
	placeOf := func(i int) keyed.Partition {
		part := &asked.Partitions[i]
		return keyed.Partition{Topic: string(part.Topic), TopicID: part.TopicID, Index: part.Index}
	}
	// only returns a copy of the request with some batches, and makes it the current one. It returns
	// nil if there are none.
	only := func(steps ...unheardStep) (some []byte, indexes []int, err error) {
		for i := range all {
			if slices.Contains(steps, all[i].next) {
				indexes = append(indexes, i)
			}
		}
		if indexes == nil {
			return nil, nil, nil
		}
		some = asked.AppendSplit(make([]byte, frame.LengthPrefix, len(request)), request[frame.LengthPrefix:], func(i int) bool { return slices.Contains(steps, all[i].next) })
		frame.SetLength(some)
		return some, indexes, s.produce.Peek(some[frame.LengthPrefix:])
	}
	late := s.proxy.isDraining() && k.IsLate(began)
	for i := range all {
		if late || k.IsPaused(placeOf(i), began) {
			all[i].next = stepGiveUp
		}
	}
	for attempt := 1; ; attempt++ {
		some, indexes, err := only(stepWrite)
		if some == nil {
			break
		}
		if err == nil {
			err = s.tryUnheard(h, some, func(i int) *unheard { return &all[indexes[i]] })
		}
		if err != nil && s.ctx.Err() != nil {
			return err
		}
		took := time.Since(began)
		for _, i := range indexes {
			u := &all[i]
			if u.next == stepWrite && (attempt == unheardAttempts || took > unheardTimeout*time.Millisecond) {
				u.next = stepGiveUp
			}
			if u.next == stepGiveUp && (u.lags || took > shortestPause) {
				k.Pause(placeOf(i), time.Now().Add(min(max(shortestPause, pauseFactor*took), longestPause)))
			}
			if u.next == stepGiveUp && (u.appended || u.stored != nil && !slices.Contains(u.stored, false)) {
				u.next = stepNone
			}
		}
	}
	rest, indexes, err := only(stepPass, stepGiveUp)
	if rest == nil || err != nil {
		return err
	}
	rest = s.withoutStored(rest, func(i int) []bool { return all[indexes[i]].stored })
	n := 0
	s.passUnheard(rest, func(part *wire.ProducePartition, rule *keyed.Rule) {
		if all[indexes[n]].next == stepGiveUp && rule.Enforced() {
			s.proxy.stats.KeysUnchecked.Add(uint64(max(0, part.Batch.RecordCount)))
			s.noticeRule(part, keysNotInTime)
		} else if !rule.Enforced() {
			s.noticeUnheard(part, rule)
		}
		n++
	})
	return nil
}

// withoutStored returns the current request without the records that are known to be stored. Otherwise
// what an attempt has written would be stored twice.
func (s *requests) withoutStored(request []byte, storedOf func(i int) []bool) []byte {
	shorter := make(map[int][]byte)
	for i := range s.produce.Partitions {
		stored := storedOf(i)
		if stored == nil {
			continue
		}
		if decoded, err := records.Decode(s.produce.Records(request[frame.LengthPrefix:], i)); err == nil {
			if some, err := decoded.Subset(func(n int) bool { return !stored[n] }); err == nil {
				shorter[i] = some
			}
		}
	}
	p := pending{request: request}
	if len(shorter) == 0 || s.replaceRecords(&p, shorter) != nil {
		return request
	}
	return p.request
}

// tryUnheard makes one attempt to store the batches of the current request by their keys. It changes
// the request. of returns the state of a batch.
func (s *requests) tryUnheard(h *wire.RequestHeader, request []byte, of func(i int) *unheard) error {
	p := s.newPending(h)
	defer s.letGo(p)
	p.unheard = true
	p.keep(request, nil, 0)
	for i := range s.produce.Partitions {
		p.batches = append(p.batches, batch{partition: s.produce.Partitions[i].Index})
	}
	defer s.takeBackKeyed(p)
	err := s.haveUpstream()
	if err == nil {
		err = s.confirmTopics(p)
	}
	if err == nil {
		err = s.storeByKey(p)
	}
	if err != nil {
		return err
	}
	for i := range p.batches {
		switch b, u := &p.batches[i], of(i); {
		case b.fate == fateUntracked:
			u.next = stepPass
		case b.fate != fateLocal:
		case b.answer.ErrorCode == codeNone:
			u.next = stepNone
			s.count(b, &s.produce.Partitions[i])
		case isRefusedAnyway(b.answer.ErrorCode) && !kerr.IsRetriable(kerr.ErrorForCode(b.answer.ErrorCode)):
			s.refuseUnheard(u, b.answer.ErrorCode)
		case b.answer.ErrorCode != codeRequestTimedOut:
			u.next = stepGiveUp
		}
	}
	for _, kb := range p.keyed {
		if stored := s.proxy.keys.StoredOf(kb); stored != nil {
			of(kb.Index).stored = stored
		}
	}
	if !p.hasKeys() {
		return nil
	}
	return s.writeUnheard(p, of)
}

// takeBackKeyed frees the lanes of the batches that got no answer from the broker.
func (s *requests) takeBackKeyed(p *pending) {
	for i := range p.stamps {
		if p.batches[i].fate != fateSettled {
			p.stamps[i].leave()
		}
	}
}

// writeUnheard sends the batches of p that have slots, and waits for the broker's answer.
func (s *requests) writeUnheard(p *pending, of func(i int) *unheard) error {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = p.version, -1, unheardTimeout
	last := -1
	for i := range p.batches {
		part := &s.produce.Partitions[i]
		if p.batches[i].fate != fateKeyed {
			continue
		}
		if part.TopicIndex != last {
			last, req.Topics = part.TopicIndex, append(req.Topics, kmsg.ProduceRequestTopic{Topic: string(part.Topic), TopicID: part.TopicID})
		}
		topic := &req.Topics[len(req.Topics)-1]
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: part.Index, Records: s.produce.Records(p.request[frame.LengthPrefix:], i)})
		s.proxy.stats.Stamped.Add(1)
		s.proxy.stats.RecordsProtected.Add(uint64(part.Batch.RecordCount))
	}
	s.proxy.stats.AcksRaised.Add(1)
	up := s.upstream()
	resp, err := s.askBroker(req)
	p.resent = s.upstream() != up
	for i := range p.batches {
		if p.batches[i].fate == fateKeyed && (err != nil || p.resent) {
			of(i).appended = true // from now on, only a copy in the same slot is safe
			of(i).endIfKeyless(p.stamps[i].keyed)
		}
	}
	if err != nil {
		return err
	}
	for _, topic := range resp.(*kmsg.ProduceResponse).Topics {
		for _, told := range topic.Partitions {
			i := s.produce.Find([]byte(topic.Topic), topic.TopicID, told.Partition)
			if i < 0 || p.batches[i].fate != fateKeyed {
				continue
			}
			kb := p.stamps[i].keyed
			s.recordKeyed(p, i, told.ErrorCode, told.BaseOffset)
			s.decideUnheard(of(i), told.ErrorCode)
			if !isTaken(told.ErrorCode) {
				of(i).endIfKeyless(kb)
			}
		}
	}
	return nil
}

// endIfKeyless is called after an attempt that may have stored the batch. It ends the attempts if a
// record has no key, since the next one would store that record again.
func (u *unheard) endIfKeyless(kb *keyed.Batch) {
	if u.next == stepWrite && slices.ContainsFunc(kb.Records, func(r keys.Record) bool { return r.Key == keys.Key{} }) {
		u.next, u.appended = stepGiveUp, true
	}
}

// decideUnheard decides what follows from the broker's answer to a batch.
func (s *requests) decideUnheard(u *unheard, code int16) {
	switch {
	case code == codeNone:
		u.next = stepNone
	case isTaken(code): // the next attempt reads what the slot holds
	case code == codeNotLeader: // the next attempt goes to the new leader, and the client has to find it, too
		s.in.Stop()
	case code == codeRequestTimedOut:
		u.appended, u.lags = true, true
	case code == dedup.CodeNotEnoughAfterAppend:
		u.next, u.appended, u.lags = stepGiveUp, true, true
	case isRefusedAnyway(code):
		s.refuseUnheard(u, code)
	case wire.NeverStored(code): // the error may be about the acks or the stamp, which the client has not asked for
		u.next, u.lags = stepGiveUp, true
	}
}

// isRefusedAnyway reports whether a broker would have given an error to the batch as it came, too.
func isRefusedAnyway(code int16) bool {
	switch kerr.ErrorForCode(code) {
	case kerr.CorruptMessage, kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.InvalidTopicException, kerr.TopicAuthorizationFailed,
		kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidTimestamp, kerr.InvalidRecord, kerr.UnsupportedCompressionType:
		return true
	}
	return false
}

// refuseUnheard ends the connection of a client whose batch is refused, as a broker does. Then the
// client asks for metadata again. The requests that have arrived are still handled.
func (s *requests) refuseUnheard(u *unheard, code int16) {
	u.next = stepNone
	s.proxy.stats.Clients.Failed(s.name(), code)
	s.log().Info("the broker refused a batch with acks=0; closing the client's connection, as Kafka does", zap.Int16("code", code))
	s.in.Stop()
}
