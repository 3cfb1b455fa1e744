// Package keying is the step for topics that have a rule for idempotency keys. It leaves out the records
// whose keys are stored, and writes the others into slots. The rules are in dedup/keys.
package keying

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/leaderchange"
	"github.com/oncegate/oncegate/proxy/internal/produce/passthrough"
	"github.com/oncegate/oncegate/proxy/internal/produce/producerids"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/topics"
	"github.com/oncegate/oncegate/proxy/internal/windows"
	"github.com/oncegate/oncegate/proxy/stats"
)

// Config is what the steps of all connections share.
type Config struct {
	*step.Common
	Keys    *keyed.Keys // nil if no topic has keys
	Windows *windows.Table

	values, rejected notices.Once
	registry         registryTrouble
	policies         sync.Map      // see isCompacted; by topic id
	withoutIDs       recentMarks   // values with a record key
	answered         stats.Counted // see noteSequences
	history          ruleHistory
	sent             passthrough.Sent
	moves            leaderchange.Board
}

// Step is the step of one connection.
type Step struct {
	LeaderChange leaderchange.Seat // its owner must call Leave in the end

	cfg    *Config
	store  keyed.KeyStore // nil if no topic has a rule
	client *step.Client
	conn   step.Conn
	view   *step.View // the request that is being decided on
	sent   *step.View // the request that is being settled; it is read when needed
	ask    *ask.Broker
	pids   *producerids.Producers
	login  passthrough.Login

	recalls    recalls
	endRefused set[topics.Partition] // the broker has not told their ends

	flush          func() // sends what is gathered for the broker
	replaceValues  func(i int)
	acks0          []*acks0Batch // the state of each batch during an attempt with acks=0; nil otherwise
	foundFull      bool          // see countRefilled
	claimFailed    bool          // see waitsForStore
	endsTombstones bool          // see Groups.HasValuesAfterTombstone
	askedFor       []string      // the topics whose ids were asked for since the request came
	held           []heldBatch   // see releaseHeld
}

// Init prepares s for a client. replaceValues is called for each batch that may replace older values of
// its record keys.
func (s *Step) Init(cfg *Config, client *step.Client, view, sent *step.View, broker *ask.Broker, ids *producerids.Producers, replaceValues func(i int)) {
	s.cfg, s.client, s.conn, s.view, s.sent, s.ask = cfg, client, client.Conn, view, sent, broker
	s.pids, s.replaceValues, s.flush = ids, replaceValues, client.Conn.Flush
	s.LeaderChange = leaderchange.Seat{Board: &cfg.moves, Client: client}
	if cfg.Keys != nil {
		s.store = cfg.Keys.KeyStore()
	}
	s.login.Init(cfg.Keys, &cfg.sent, client, view, broker)
}

// Decide handles the batches of topics that have a keyed.Rule. It leaves out the records whose
// keys are stored. The others get a producer id of Oncegate's, also if the client has one. So a
// retry can be written into the same slot later, whoever sends it. loans.go has an exception.
func (s *Step) Decide(p *step.Request) error {
	var all []*keyed.Batch
	s.askedFor, s.held = s.askedFor[:0], nil
	for i := range s.view.Partitions {
		kb, err := s.takeBatch(p, i)
		if err != nil {
			return err
		}
		if kb != nil {
			all = append(all, kb)
		}
	}
	if all = s.Groups().apart(p, all); len(all) == 0 {
		return nil
	}
	unlooked := all
	if p.Acks0 {
		for n, kb := range all {
			all[n] = s.attemptsOn(kb.Index).resume(s.store, kb)
		}
		unlooked = slices.DeleteFunc(slices.Clone(all), func(kb *keyed.Batch) bool { return kb.LookedUp })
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
	s.endsTombstones = slices.ContainsFunc(all, (*keyed.Batch).HasValuesAfterTombstone)
	return s.view.Replace(p, shorter)
}

// conclude ends the decision on a batch, which has failed if err is set.
func (s *Step) conclude(p *step.Request, kb *keyed.Batch, err error) error {
	if err != nil || p.Batches[kb.Index].Response.ErrorCode != wire.None {
		s.cfg.Keys.GiveUp(kb)
	}
	if err := s.decided(p, kb.Index, kb.Rule, err); err != nil {
		return err
	}
	if p.Batches[kb.Index].Disposition != step.Keyed {
		p.Stamps[kb.Index].ReleaseSlot()
	}
	s.noteRule(p, kb.Index, kb.Rule)
	s.pids.NoteLocalResponse(p, kb.Index)
	return nil
}

// takeBatch returns batch i with its keys, if it needs a slot. Otherwise the batch is answered, put off, or left to
// the other steps.
func (s *Step) takeBatch(p *step.Request, i int) (*keyed.Batch, error) {
	part, b := &s.view.Partitions[i], &p.Batches[i]
	if part.Problem != wire.BatchOK || part.Batch.Control() || b.Disposition != step.Untracked {
		return nil, nil // the broker will refuse it, or it is a retry, or it is answered
	}
	if code := s.learnName(i); code != wire.None {
		s.refuse(p, i, nil, code) // the topic may have a rule
		return nil, nil
	}
	c, err := s.ruleFor(p, i)
	if err != nil {
		return nil, err
	}
	if c.rule == nil {
		s.noteRule(p, i, nil)
		return nil, nil
	}
	topic := s.client.Topics.Name(part.Topic, part.TopicID)
	switch {
	case part.Batch.Transactional(): // a record of a transaction that is aborted was never stored
		s.skipKeys(part, keysInTransaction)
		return nil, nil
	case s.cfg.Keys.IsRebuilding(topic):
		s.refuse(p, i, c.rule, wire.NotEnoughReplicas)
		return nil, nil
	case !p.Acks0 && s.ask.HasMoved(part):
		s.refuse(p, i, c.rule, wire.NotLeaderOrFollower)
		return nil, nil
	}
	p.EnsureStamps()
	kb, err := s.openBatch(p, i, topic, c.rule)
	if kb == nil && err == nil && c.numbered && p.Group == nil && b.Disposition == step.Untracked { // the new rule can't be used
		kb, err = s.openBatch(p, i, topic, withoutIDs)
	}
	if err := s.decided(p, i, c.rule, err); err != nil {
		return nil, err
	}
	switch {
	case kb == nil && b.Disposition == step.Untracked: // it may still be recognised as a retry
		s.Groups().putOffUntaken(p, i)
		s.noteRule(p, i, c.rule)
	case kb != nil && !p.Stamps[i].IsCheckedForRetries():
		s.replaceValues(i)
	}
	return kb, nil
}

// refuse gives batch i an error. The later batches of its producer must fail as well.
func (s *Step) refuse(p *step.Request, i int, rule *keyed.Rule, code int16) {
	p.Batches[i].RespondLocally(step.Failure(code))
	s.checkOrder(i, &keyed.Batch{Origin: keyed.Origin{Rule: rule}})
}

// RecordBytes is the memory that a record with a key takes while it is in flight.
const RecordBytes = 128

// Memory returns the memory that Decide needs for the request, in bytes. The request's
// size says nothing of that: a few compressed kilobytes can hold many thousand records.
func (s *Step) Memory() (need int64) {
	if s.cfg.Keys == nil {
		return 0
	}
	var rule *keyed.Rule
	unnamed, of := false, -1
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		if part.TopicIndex != of {
			unnamed = len(part.Topic) == 0 && s.client.Topics.Name(nil, part.TopicID) == ""
			rule, of = s.keyRule(part.Topic, part.TopicID), part.TopicIndex
		}
		n := part.Batch.RecordCount
		if part.Problem == wire.BatchOK && n <= records.MaxRecords && (unnamed || s.chooseRule(part, rule).rule != nil) {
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
		p.Stamps[i].ReleaseSlot()
		code := int16(wire.RequestTimedOut)
		if errors.Is(err, sarama.ErrUnknownTopicOrPartition) || errors.Is(err, ask.ErrNoTopic) { // then clients ask for the topic again
			code = wire.UnknownTopicOrPartition
		}
		if errors.Is(err, keyed.ErrNoSchema) {
			s.cfg.registry.notice(s, &s.view.Partitions[i], err)
			code = wire.NotEnoughReplicas
		}
		p.Batches[i].RespondLocally(step.Failure(cmp.Or(s.login.CodeOf(err), code)))
	}
	// A client that may not write could name the producer id of another one.
	if b := &p.Batches[i]; b.Disposition == step.Local && b.Response.ErrorCode != wire.None && !errors.Is(err, ask.Forbidden) {
		// Those behind it must fail as well, even if it was the producer's first.
		s.checkOrder(i, &keyed.Batch{Origin: keyed.Origin{Rule: rule}})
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
		p.Batches[i].RespondLocally(step.Failure(code))
	}
	if code != wire.None || err != nil {
		return nil, err
	}
	kb.ReusesClientID, kb.Link = s.borrows(kb), uint64(s.client.Link)
	return kb, nil
}
