// Package keying is the step for topics that have a rule for idempotency keys. It leaves out the records
// whose keys are stored, and writes the others into slots. The rules are in dedup/keys.
package keying

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/meaning"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/handover"
	"github.com/oncegate/oncegate/proxy/internal/produce/ownids"
	"github.com/oncegate/oncegate/proxy/internal/produce/ownlogin"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/proxy/topics"
	"github.com/oncegate/oncegate/proxy/windows"
)

// Config is what the steps of all connections share.
type Config struct {
	*step.Common
	Keys    *keyed.Keys // nil if no topic has keys
	Windows *windows.Table

	changed, values, repeats, rejected notices.Once
	registry                           registryTrouble
	compacted                          sync.Map      // see isCompacted; by topic id
	withoutIDs                         recentMarks   // values with a record key
	answered                           stats.Counted // see noteSequences
	sent                               ownlogin.Sent
	moves                              handover.Board
	rivals                             rivals
}

// Step is the step of one connection.
type Step struct {
	Handover handover.Seat // its owner must call Leave in the end

	cfg    *Config
	client *step.Client
	conn   step.Conn
	view   *step.View // the request that is being decided on
	asked  *step.View // the request that is being settled; it is read when needed
	ask    *ask.Broker
	ids    *ownids.Producers
	login  ownlogin.Login

	recalls    recalls
	endRefused set[topics.Partition] // the broker has not told their ends

	flush          func() // sends what is gathered for the broker
	replaceValues  func(i int)
	unheardOf      func(i int) *unheard // the state of each batch during an attempt with acks=0; nil otherwise
	foundFull      bool                 // see countRefilled
	claimFailed    bool                 // see waitsForStore
	endsTombstones bool                 // see Groups.EndsTombstones
	askedFor       []string             // the topics whose ids were asked for since the request came
	held           []heldBatch          // see releaseHeld
}

// Init prepares s for a client. replaceValues is called for each batch that may replace older values of
// its record keys.
func (s *Step) Init(cfg *Config, client *step.Client, view, asked *step.View, broker *ask.Broker, ids *ownids.Producers, replaceValues func(i int)) {
	s.cfg, s.client, s.conn, s.view, s.asked, s.ask = cfg, client, client.Conn, view, asked, broker
	s.ids, s.replaceValues, s.flush = ids, replaceValues, client.Conn.Flush
	s.Handover = handover.Seat{Board: &cfg.moves, Client: client}
	s.login.Init(cfg.Keys, &cfg.sent, client, view, broker)
}

// Decide handles the batches of topics that have a keyed.Rule. It leaves out the records whose
// keys are stored. The others get a producer id of Oncegate's, also if the client has one. So a
// retry can be written into the same slot later, whoever sends it. loans.go has an exception.
func (s *Step) Decide(p *step.Request) error {
	k := s.cfg.Keys
	if k == nil {
		return nil
	}
	var all []*keyed.Batch
	s.askedFor, s.held = s.askedFor[:0], nil
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		if part.Problem != wire.BatchOK || part.Batch.Control() || p.Batches[i].Fate != step.Untracked {
			continue // the broker will refuse it, or it is a retry, or it is answered
		}
		if code := s.learnName(i); code != wire.None {
			p.Batches[i].AnswerLocally(step.Failure(code))
			s.checkOrder(i, &keyed.Batch{}) // the topic may have a rule; then those behind it must fail as well
			continue
		}
		rule := s.ruleAtStart(part, s.keyRule(part.Topic, part.TopicID))
		if !rule.Enforced() {
			continue
		}
		topic := s.client.Topics.Name(part.Topic, part.TopicID)
		if part.Batch.Transactional() { // a record of a transaction that is aborted was never stored
			s.skipKeys(part, keysInTransaction)
			continue
		}
		if k.IsUnread(topic) {
			p.Batches[i].AnswerLocally(step.Failure(wire.NotEnoughReplicas))
			s.checkOrder(i, &keyed.Batch{Rule: rule})
			continue
		}
		if !p.WithoutAcks && s.ask.HasMoved(part) {
			p.Batches[i].AnswerLocally(step.Failure(wire.NotLeaderOrFollower))
			s.checkOrder(i, &keyed.Batch{Rule: rule})
			continue
		}
		p.HaveStamps()
		kb, err := s.openBatch(p, i, topic, rule)
		if err := s.decided(p, i, rule, err); err != nil {
			return err
		}
		if kb == nil { // the batch may still be recognised as a retry
			s.Groups().putOffUntaken(p, i)
			continue
		}
		if !p.Stamps[i].IsFiltered() {
			s.replaceValues(i)
		}
		all = append(all, kb)
	}
	if all = s.Groups().apart(p, all); len(all) == 0 {
		return nil
	}
	unlooked := all
	if p.WithoutAcks {
		for n, kb := range all {
			all[n] = attemptsOn(s, kb.Index).Resume(k, kb)
		}
		unlooked = slices.DeleteFunc(slices.Clone(all), func(kb *keyed.Batch) bool { return kb.Looked })
	}
	if err := s.look(p, unlooked...); err != nil {
		s.client.Log().Debug("can't look up the keys of a request; its batches are looked at one by one", zap.Error(err))
	}
	s.recalls.batches = all
	defer s.recalls.end()
	var shorter step.Replacements
	for _, kb := range all {
		rest, err := s.storeBatch(p, kb)
		if err == errHeld {
			continue
		}
		if err := s.conclude(p, kb, err); err != nil {
			return err
		}
		shorter.Add(kb.Index, rest)
	}
	if err := s.releaseHeld(p, &shorter); err != nil {
		return err
	}
	s.endsTombstones = slices.ContainsFunc(all, (*keyed.Batch).EndsTombstones)
	return s.view.Replace(p, shorter)
}

// conclude ends the decision on a batch, which has failed if err is set.
func (s *Step) conclude(p *step.Request, kb *keyed.Batch, err error) error {
	if err != nil || p.Batches[kb.Index].Answer.ErrorCode != wire.None {
		s.cfg.Keys.GiveUp(kb)
	}
	if err := s.decided(p, kb.Index, kb.Rule, err); err != nil {
		return err
	}
	if p.Batches[kb.Index].Fate != step.Keyed {
		p.Stamps[kb.Index].Leave()
	}
	s.ids.NoteOwnAnswer(p, kb.Index)
	return nil
}

// RecordBytes is the memory that a record with a key takes while it is in flight.
const RecordBytes = 128

// Memory returns the memory that Decide needs for the request, in bytes. The request's
// size says nothing of that: a few compressed kilobytes can hold many thousand records.
func (s *Step) Memory() (need int64) {
	if s.cfg.Keys == nil {
		return 0
	}
	mayHaveKeys, of := false, -1
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		if part.TopicIndex != of {
			unnamed := len(part.Topic) == 0 && s.client.Topics.Name(nil, part.TopicID) == ""
			mayHaveKeys, of = unnamed || s.keyRule(part.Topic, part.TopicID).Enforced(), part.TopicIndex
		}
		if n := part.Batch.RecordCount; mayHaveKeys && part.Problem == wire.BatchOK && n <= records.MaxRecords {
			need += int64(n) * RecordBytes
		}
	}
	return need
}

// decided is called after a step of the decision on batch i. If the step has failed, the client
// gets a retriable error for the batch.
func (s *Step) decided(p *step.Request, i int, rule *keyed.Rule, err error) error {
	if err != nil {
		if s.client.Ctx.Err() != nil {
			return err
		}
		s.client.Log().Debug("can't find out what became of some records; the client gets a retriable error", zap.String("topic", s.client.Topics.Name(s.view.Partitions[i].Topic, s.view.Partitions[i].TopicID)), zap.Error(err))
		p.Stamps[i].Leave()
		code := int16(wire.RequestTimedOut)
		if errors.Is(err, sarama.ErrUnknownTopicOrPartition) || errors.Is(err, ask.ErrNoTopic) { // then clients ask for the topic again
			code = wire.UnknownTopicOrPartition
		}
		if errors.Is(err, keyed.ErrNoSchema) {
			s.cfg.registry.notice(s, &s.view.Partitions[i], err)
			code = wire.NotEnoughReplicas
		}
		p.Batches[i].AnswerLocally(step.Failure(cmp.Or(s.login.CodeOf(err), code)))
	}
	// A client that may not write could name the producer id of another one.
	if b := &p.Batches[i]; b.Fate == step.Local && b.Answer.ErrorCode != wire.None && !errors.Is(err, ask.Forbidden) {
		// Those behind it must fail as well, even if it was the producer's first.
		s.checkOrder(i, &keyed.Batch{Rule: rule})
	}
	return nil
}

// learnName makes sure that the name of a batch's topic is known, if the client uses only the
// id. Otherwise nobody could say whether the topic has a rule. If there is no such topic,
// learnName returns the error that a broker would give.
func (s *Step) learnName(i int) (code int16) {
	part := &s.view.Partitions[i]
	if len(part.Topic) > 0 {
		return wire.None
	}
	switch name, err := s.ask.NameOf(part); {
	case name != "":
		return wire.None
	case err != nil:
		return wire.NotLeaderOrFollower // the client will ask for the topic again, and then Oncegate learns its name
	}
	return refusalOfUnnamed(s, i)
}

// openBatch reads the keys of batch i, and waits until it is the batch's turn. It returns nil if
// the batch needs no slot of its own.
func (s *Step) openBatch(p *step.Request, i int, topic string, rule *keyed.Rule) (*keyed.Batch, error) {
	if admitted, err := admit(s, p, i, rule); !admitted {
		return nil, err
	}
	kb, err := s.readKeys(p, i, topic, rule)
	if kb == nil || err != nil {
		return nil, err
	}
	code, err := s.inOrder(i, kb)
	if code != wire.None {
		p.Batches[i].AnswerLocally(step.Failure(code))
	}
	if code != wire.None || err != nil {
		return nil, err
	}
	kb.Borrows, kb.Link = s.borrows(kb), uint64(s.client.Link)
	return kb, nil
}

// storeBatch decides on a batch. If only some of its records have to be written, it returns a
// batch of them. If it leaves the batch as it is, others decide on it.
func (s *Step) storeBatch(p *step.Request, kb *keyed.Batch) (rest []byte, err error) {
	k, part, b, st, topic := s.cfg.Keys, &s.view.Partitions[kb.Index], &p.Batches[kb.Index], &p.Stamps[kb.Index], kb.Topic
	deadline := time.Now().Add(s.cfg.GiveUp)
	written := 0 // records that went into new slots, and were read back
	g := gate{s: s, p: p}
	var detour ownlogin.Detour
	var dead letters
	noKeys := keyless{rows: kb.Rows}
	for sure := false; ; {
		if !kb.Looked {
			err := s.look(p, kb)
			if err == ask.ErrUnstampable {
				s.skipKeys(part, keysNeedProducerIDs)
				k.Forget(kb) // the broker checks the client's own sequences
				return nil, nil
			}
			if err != nil {
				return nil, err
			}
		}
		passTombstones(s, kb)
		if k.Store != nil && noKeys.indexes == nil {
			noKeys.note(kb)
		}
		if kb.Borrows && len(kb.Parts) > 1 {
			kb.Joined = s.view.RecordsOf(kb.Index)
		}
		if !sure && !k.SubmitUnknown(kb, s.isForgotten) {
			// A batch of nothing but known records never reaches a broker. So nobody else would
			// notice that the topic was deleted and created again, or that the user may not write.
			if err := verify(s, kb); err != nil {
				return nil, err
			}
			switch now := s.client.Topics.ID([]byte(topic), [16]byte{}); {
			case now == kb.TopicID:
				sure = true
			case part.TopicID == kb.TopicID: // the client means the old topic, and the broker will tell it
				st.Leave()
				return nil, nil
			default:
				st.Leave()
				if kb, err = s.openBatch(p, kb.Index, topic, kb.Rule); kb == nil || err != nil {
					return nil, err
				}
				kb, noKeys = attemptsOn(s, kb.Index).Resume(k, kb), keyless{rows: kb.Rows}
				continue
			}
		}
		if sure {
			kb.Verdict = k.Submit(kb, s.isForgotten)
		}
		if s.Groups().takesBack(p, kb) {
			return nil, nil
		}
		switch kb.Lacks {
		case keys.LacksState:
			if err := s.recall(kb, deadline); err != nil {
				return nil, err
			}
			continue
		case keys.LacksSlot:
			kb.Borrows, kb.Looked = false, false
			continue
		}
		if kb.Verdict.Refusal != nil {
			if again, err := g.checkRivals(kb, deadline); err != nil {
				return nil, err
			} else if again {
				continue
			}
			g.rejectConflicts(kb)
			return nil, nil
		}
		s.noteLoan(kb)
		v := &kb.Verdict
		leaveSlot(kb, st)
		// With acks=0, an old slot is filled at its leader: the client may not know that it has moved.
		if v.Claim == nil || v.Last && v.Claim.Slot.Partition == part.Index && (!p.WithoutAcks || v.Claim.Slot == kb.Mine) {
			if err := dead.hold(s, p, kb, written); err != nil {
				return nil, err
			}
			return s.carryOut(p, kb, written)
		}
		if overtakes(kb) { // a duplicate is better than a wrong last value
			s.cfg.Stats.KeysUnchecked.Add(uint64(kb.Abandon(k)))
			kb.Looked = kb.Continues()
			continue
		}
		if err := dead.beforeTurn(s, p, kb); err != nil {
			return nil, err
		}
		switch refusal, err := s.fillSlot(kb, &detour, deadline); {
		case err != nil:
			return nil, err
		case refusal == nil:
		case v.Claim.Slot.Partition == part.Index:
			b.AnswerLocally(*refusal)
			return nil, nil
		case meaning.OfCode(refusal.ErrorCode).Final(): // no partition would take the records
			refusal.LogStartOffset = step.UnknownOffset // it is that of another partition
			b.AnswerLocally(*refusal)
			return nil, nil
		default:
			return nil, sarama.KError(refusal.ErrorCode)
		}
		counting{s}.countTurn(kb)
		dead.afterTurn(s, kb)
		if v.Claim == kb.Made || v.Claim.Slot == kb.Mine || attemptsOn(s, kb.Index).Doubts(v.Claim.Slot) {
			written += len(v.Write)
		}
		noKeys.reset(k, kb)
		kb.Looked = k.Store != nil && !detour.Stale && kb.Continues()
	}
}

// carryOut answers a batch, or makes it a part of the request, as its final verdict says. written is how many of its
// records earlier turns have put into new slots.
func (s *Step) carryOut(p *step.Request, kb *keyed.Batch, written int) (rest []byte, err error) {
	if kb.Verdict.Claim != nil {
		return s.sendKeyed(p, kb)
	}
	s.cfg.Keys.Stored(kb)
	counting{s}.countAnswered(kb)
	s.countLeftOut(kb, max(0, len(kb.Records)-written))
	b, a := &p.Batches[kb.Index], step.Failure(wire.None)
	b.Written = written > 0
	a.BaseOffset = kb.Verdict.Offset(b.Partition, step.UnknownOffset)
	b.AnswerLocally(a)
	s.Groups().noteStored(p, kb, a.BaseOffset, step.UnknownOffset)
	return nil, nil
}

// leaveSlot gives a batch's new slot up, unless the client's request will go into it: now, or after this turn.
func leaveSlot(kb *keyed.Batch, st *step.Stamp) {
	v := &kb.Verdict
	switch {
	case v.Claim == nil:
		st.Leave()
	case v.Claim.Slot == kb.Mine && !v.Last:
		st.Keyed = kb // so that the slot is not used again
		st.Leave()
	case v.Claim.Slot != kb.Mine && (v.Last || !kb.Claimed):
		st.Leave()
	}
}

// sendKeyed puts the records that have to be written into the slot of their claim, and makes
// them a part of the client's request.
func (s *Step) sendKeyed(p *step.Request, kb *keyed.Batch) (rest []byte, err error) {
	v, st := &kb.Verdict, &p.Stamps[kb.Index]
	st.Keyed = kb
	some := s.view.RecordsOf(kb.Index)
	if left := len(kb.Records) - len(v.Write); left > 0 {
		if some, err = kb.ToWrite(some); err != nil {
			return nil, err
		}
		rest = some
		s.countLeftOut(kb, left)
		partly := uint64(1)
		if kb.Parts != nil {
			_, partly = knownParts(kb)
		}
		for range partly {
			s.cfg.Stats.PartlyLeftOut.Add(1)
			s.cfg.Stats.Clients.Retried(s.client.Name())
		}
	}
	slot := v.Claim.Slot
	st.Slot = stamp.Slot{ProducerID: slot.ProducerID, Epoch: slot.Epoch, First: slot.First}
	st.Seal(some, int32(len(v.Write)))
	kb.Uses(slot)
	s.login.Sending(kb)
	p.Batches[kb.Index].Fate = step.Keyed
	return rest, nil
}
