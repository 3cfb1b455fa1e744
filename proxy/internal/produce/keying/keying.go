// Package keying is the step for topics that have a rule. It skips the records whose ids are stored already, and
// writes the others into slots. The core that decides is dedup/keys.
//
// Start with Step.Decide, which reads the ids of each batch, and Step.storeBatch, which decides on one batch.
// Step.Settle handles the broker's response. Three jobs have types of their own:
//
//   - ruleChooser chooses a batch's rule, also while the rules change (rules.go).
//   - acks0Writer retries for clients with acks=0 (acks0.go).
//   - reporter counts records, and gives notices (notices.go).
//
// Three terms come from dedup/keys. An id is claimed for a slot before its record is written. It is pending until
// Oncegate knows what the slot holds. A verdict is the core's decision on which records of a batch go into which
// slot.
package keying

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafkalog"
	"github.com/oncegate/oncegate/internal/lockstep"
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

// Config holds what the steps of all connections share.
type Config struct {
	*step.Common
	Keys    *keyed.Keys // nil if no topic has a rule
	Windows *windows.Table

	loggedRejected      notices.Once // by topic
	registry            registryFailures
	unknownPolicies     sync.Map      // the ids of the topics whose cleanup.policy a broker has refused to tell
	valuesWithoutID     markSet       // recent records that have a record key and a value, but no id
	acknowledgedBatches stats.Counted // of idempotent producers; see noteSequences
	history             ruleHistory
	leaderChanges       leaderchange.Registry
}

// Step handles the batches of one connection. The goroutine that reads the requests calls Decide. The goroutine that
// reads the responses calls WriteRivalLetters, Settle and Observe.
type Step struct {
	AwaitWriter  func(i int)       // waits for the earlier batches without ids in the partition of batch i; it may be nil
	LeaderChange leaderchange.Conn // the caller of Init must call its Leave when the connection ends

	cfg    *Config
	store  keyed.KeyStore // nil if no topic has a rule
	client *step.Client
	conn   step.Conn
	view   *step.View // the request that is being decided on
	sent   *step.View // the request that is being settled; it is read when needed
	ask    *ask.Broker
	pids   *producerids.Producers
	login  passthrough.Login

	rules  ruleChooser
	report reporter
	acks0  acks0Writer

	flush         func()      // sends the requests that are buffered for the broker
	replaceValues func(i int) // see Init

	endRefused    set[topics.Partition] // the partitions whose end offsets the broker has refused to return
	policyRefused set[[16]byte]         // the topics whose cleanup.policy the client's own user may not see
	claimFailed   bool                  // the last lookup has failed; see waitsForStore

	// The batches of a request share their round trips to the store.
	lookups    lockstep.Shared[*keyed.Batch, struct{}]
	newWriters lockstep.Shared[*keyed.Batch, bool]
}

// Init prepares s for a client. replaceValues is called for each batch that may replace older values of
// its record keys.
func (s *Step) Init(cfg *Config, client *step.Client, view, sent *step.View, broker *ask.Broker, pids *producerids.Producers, replaceValues func(i int)) {
	s.cfg = cfg
	s.client = client
	s.conn = client.Conn
	s.view = view
	s.sent = sent
	s.ask = broker
	s.pids = pids
	s.replaceValues = replaceValues
	s.flush = client.Conn.Flush
	s.LeaderChange = leaderchange.Conn{Registry: &cfg.leaderChanges, Client: client}
	if cfg.Keys != nil {
		s.store = cfg.Keys.KeyStore()
	}
	s.login.Init(cfg.Keys, client, view, broker)
	s.rules = ruleChooser{cfg: cfg, client: client, view: view}
	s.report = reporter{cfg: cfg, client: client, view: view}
	s.acks0 = acks0Writer{
		cfg: cfg, client: client, view: view, ask: broker, login: &s.login,
		leaderChange: &s.LeaderChange, rules: &s.rules, report: &s.report, decider: s,
	}
}

// Decide handles the batches of topics that have a keyed.Rule. It skips the records whose ids are stored already. It
// stamps the others with one of Oncegate's producer ids, even if the client has its own. So a retry can be written
// into the same slot later, whoever sends it. See reuse.go for the exception.
func (s *Step) Decide(p *step.Request) error {
	var batches []*keyed.Batch
	for i := range s.view.Partitions {
		kb, err := s.takeBatch(p, i)
		if err != nil {
			return err
		}
		if kb != nil {
			batches = append(batches, kb)
		}
	}
	batches = postponeDependent(p, batches)
	if len(batches) == 0 {
		return nil
	}
	toLookUp := batches
	if p.Acks0 {
		for n, kb := range batches {
			batches[n] = s.acks0.attemptsOn(kb.Index).resume(s.store, kb)
		}
		toLookUp = slices.DeleteFunc(slices.Clone(batches), func(kb *keyed.Batch) bool { return kb.LookedUp })
	}
	if err := s.lookUp(p, toLookUp...); err != nil {
		s.client.Log().Debug("can't look up the ids of a request; its batches are looked up one by one", zap.Error(err))
	}
	shortened, err := s.storeBatches(p, batches)
	if err != nil {
		return err
	}
	return s.view.Replace(p, shortened)
}

// storeBatches decides on some batches side by side. It returns those that were shortened. It fails only if the
// connection has ended.
func (s *Step) storeBatches(p *step.Request, batches []*keyed.Batch) (shortened step.Replacements, failure error) {
	s.ask.Tasks.Run(len(batches), func(n int) {
		kb := batches[n]
		rest, err := s.storeBatch(p, kb)
		failure = cmp.Or(s.finishBatch(p, kb, err), failure)
		shortened.Add(kb.Index, rest)
	})
	return shortened, failure
}

// finishBatch ends the decision on a batch. err is set if the decision has failed. It returns an error only if the
// connection has ended.
func (s *Step) finishBatch(p *step.Request, kb *keyed.Batch, err error) error {
	if err != nil || p.Batches[kb.Index].Response.ErrorCode != wire.None {
		s.cfg.Keys.GiveUp(kb)
	}
	isAboutOwnPartition := kb.Verdict.Claim == nil || kb.Verdict.Claim.Slot.Partition == kb.Producer.Partition
	if err != nil && kafkalog.IsElsewhere(err) && isAboutOwnPartition && !p.Acks0 { // the client has to find the leader
		err = ask.Refusal(wire.NotLeaderOrFollower)
	}
	if err := s.finishStage(p, kb.Index, kb.Rule, err); err != nil {
		return err
	}
	if p.Batches[kb.Index].Disposition != step.Keyed {
		p.Stamps[kb.Index].ReleaseSlot()
	}
	s.rules.noteRule(p, kb.Index, kb.Rule)
	s.pids.NoteLocalResponse(p, kb.Index)
	return nil
}

// takeBatch returns batch i with its ids, if it needs a slot. Otherwise it returns nil, and the batch is answered,
// postponed, or left to the later steps.
func (s *Step) takeBatch(p *step.Request, i int) (*keyed.Batch, error) {
	part, b := &s.view.Partitions[i], &p.Batches[i]
	if part.Problem != wire.BatchOK || part.Batch.Control() || b.Disposition != step.Untracked {
		return nil, nil // the batch is invalid, so the broker will refuse it; or an earlier step has taken it
	}
	code := s.learnName(i)
	if code != wire.None {
		s.refuse(p, i, nil, code) // the topic may have a rule
		return nil, nil
	}
	chosen, err := s.ruleFor(p, i)
	if err != nil {
		return nil, err
	}
	if chosen.rule == nil {
		s.rules.noteRule(p, i, nil)
		return nil, nil
	}
	topic := s.client.Topics.Name(part.Topic, part.TopicID)
	switch {
	case part.Batch.Transactional(): // a record of a transaction that is aborted was never stored
		s.report.skipRule(part, clientInTransaction)
		return nil, nil
	case s.cfg.Keys.IsRebuilding(topic):
		s.refuse(p, i, chosen.rule, wire.NotEnoughReplicas)
		return nil, nil
	case !p.Acks0 && s.ask.HasMoved(part):
		s.refuse(p, i, chosen.rule, wire.NotLeaderOrFollower)
		return nil, nil
	}
	p.EnsureStamps()
	kb, err := s.openBatch(p, i, topic, chosen.rule)
	ruleIsUnusable := kb == nil && err == nil && b.Disposition == step.Untracked
	if ruleIsUnusable && chosen.producerWasStamped && p.Group == nil { // the broker lacks the client's sequence numbers
		kb, err = s.openBatch(p, i, topic, withoutIDs)
	}
	if err := s.finishStage(p, i, chosen.rule, err); err != nil {
		return nil, err
	}
	switch {
	case kb == nil && b.Disposition == step.Untracked: // a later step may still recognise the batch as a retry
		splitIfWithoutIDs(p, i)
		s.rules.noteRule(p, i, chosen.rule)
	case kb != nil && !p.Stamps[i].IsStampable():
		s.replaceValues(i)
	}
	return kb, nil
}

// refuse gives batch i an error. It records the batch's sequence numbers, so that the later batches of its producer
// fail, too.
func (s *Step) refuse(p *step.Request, i int, rule *keyed.Rule, code int16) {
	p.Batches[i].RespondLocally(step.Failure(code))
	s.recordFailedSequence(i, rule)
}

// RecordBytes is the memory that a record with an id takes while it is in flight.
const RecordBytes = 128

// Memory returns how many bytes Decide needs for the request. The request's size does not show that: a few
// compressed kilobytes can hold many thousand records.
func (s *Step) Memory() (need int64) {
	if s.cfg.Keys == nil {
		return 0
	}
	var rule *keyed.Rule
	nameUnknown := false // the topic's name is not known yet, so it may have a rule
	topicIndex := -1
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		if part.TopicIndex != topicIndex {
			nameUnknown = len(part.Topic) == 0 && s.client.Topics.Name(nil, part.TopicID) == ""
			rule = s.rules.topicRule(part.Topic, part.TopicID)
			topicIndex = part.TopicIndex
		}
		n := part.Batch.RecordCount
		if part.Problem == wire.BatchOK && n <= records.MaxRecords && (nameUnknown || s.rules.chooseRule(part, rule).rule != nil) {
			need += int64(n) * RecordBytes
		}
	}
	return need
}

// finishStage is called after each stage of the decision on batch i. If err is set, the client gets a retriable error
// for the batch, or the broker's refusal. If the batch has got any error, the later batches of its producer will
// fail, too. finishStage returns err only if the connection has ended.
func (s *Step) finishStage(p *step.Request, i int, rule *keyed.Rule, err error) error {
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
			s.report.noticeNoSchema(&s.view.Partitions[i], err)
			code = wire.NotEnoughReplicas
		}
		p.Batches[i].RespondLocally(step.Failure(cmp.Or(s.login.CodeOf(err), code)))
	}
	// A client that may not write must not change a producer's state, since it could name another client's producer id.
	if b := &p.Batches[i]; b.Disposition == step.Local && b.Response.ErrorCode != wire.None && !errors.Is(err, ask.Forbidden) {
		// The producer's later batches must fail, too, even if this was its first one.
		s.recordFailedSequence(i, rule)
	}
	return nil
}

// learnName finds out the name of batch i's topic, if the client has sent only the topic id. Without the name,
// Oncegate can't tell whether the topic has a rule. If there is no such topic, learnName returns the error that a
// broker would give.
func (s *Step) learnName(i int) (code int16) {
	part := &s.view.Partitions[i]
	if len(part.Topic) > 0 {
		return wire.None
	}
	name, err := s.ask.NameOf(part)
	switch {
	case name != "":
		return wire.None
	case err != nil:
		return wire.NotLeaderOrFollower // the client will ask for the topic again, and then Oncegate learns its name
	}
	return s.errorForUnknownTopicID(i)
}

// openBatch reads the ids of batch i, and waits for the earlier batches on which it depends. It returns nil if the
// batch needs no slot from this step.
func (s *Step) openBatch(p *step.Request, i int, topic string, rule *keyed.Rule) (*keyed.Batch, error) {
	mayLookUp, err := s.checkLogin(p, i)
	if !mayLookUp {
		return nil, err
	}
	kb, err := s.readIDs(p, i, topic, rule)
	if kb == nil || err != nil {
		return nil, err
	}
	if s.AwaitWriter != nil {
		s.AwaitWriter(i)
	}
	code, err := s.awaitOrder(i, kb)
	if code != wire.None {
		p.Batches[i].RespondLocally(step.Failure(code))
	}
	if code != wire.None || err != nil {
		return nil, err
	}
	kb.ReusesProducerID = s.cfg.reusesProducerID(&s.view.Partitions[i].Batch)
	kb.Link = uint64(s.client.Link)
	return kb, nil
}

// checkLogin finds out whether the client's login allows a lookup of the ids of batch i. It may send requests to the
// broker. If the rule can't be applied, it counts the records and gives a notice.
func (s *Step) checkLogin(p *step.Request, i int) (mayLookUp bool, err error) {
	err = s.login.CheckRights(i)
	switch err {
	case nil:
		if p.Group == nil {
			return true, nil
		}
		return s.login.CheckJoin(i, p.Group.Backlog, s.cfg.reusesProducerID(&s.view.Partitions[i].Batch))
	case passthrough.ErrNoLogin:
		return false, nil
	case passthrough.ErrNoTopicIDs:
		s.report.skipBatch(p, i, ruleNeedsTopicIDs)
		return false, nil
	default:
		return false, err
	}
}

// errorForUnknownTopicID returns the error for batch i, for whose topic id the broker has returned no name. The
// topic may not exist, or the client's user may not see it.
func (s *Step) errorForUnknownTopicID(i int) (code int16) {
	if s.login.IsPassthrough() && errors.Is(s.ask.TryWriting(i), ask.Forbidden) {
		return wire.TopicAuthorizationFailed
	}
	return wire.UnknownTopicID
}
