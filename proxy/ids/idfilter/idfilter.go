// Package idfilter is the filter for topics that have a rule. It says which records are new, stored, or pending in an
// older slot. The writer sends them. The core that decides is dedup/ids.
//
// When a request arrives, Step chooses the rule for each batch (rules.go), and reads its ids (read.go). The batch then
// waits in its partition's writer. When it leaves that queue, Step.Filter joins it with the others that have waited
// (job.go), and decides on them in turns (turns.go). Nearly all batches need one turn. Then each of the client's batches
// gets its result (results.go).
//
// Three terms come from dedup/ids. An id is claimed for a slot before its record is written. It is pending until
// Oncegate knows what the slot holds. A verdict is the core's decision on which records of a batch go into which
// slot.
package idfilter

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/recent"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/ids/passthrough"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/stats"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/ask"
	"github.com/oncegate/oncegate/proxy/track/windows"
	"github.com/oncegate/oncegate/proxy/writer"
)

// Config holds what the steps of all connections share.
type Config struct {
	*step.Common
	IDs     *idtable.Table // nil if no topic has a rule
	Windows *windows.Table

	loggedRejected      notices.Once // by topic
	registry            registryFailures
	unknownPolicies     sync.Map      // a kafkalog.Policy by topic id, if a broker has refused to tell the cleanup.policy
	compressions        sync.Map      // a compression by topic name, for the topics that have got dated batches
	comparisons         sync.Map      // a *comparedSoFar for each comparison
	acknowledgedBatches stats.Counted // of idempotent producers; see noteSequences
	history             ruleHistory
	attempts            attempts
}

// Receipts recognises retries by their content. Package stamping implements it.
type Receipts interface {
	// InSlot is called before a part's records go into a slot. written has them, unless all do.
	InSlot(part *writer.Part, written []byte)
	// OutOfSlot is called if they are not stored there.
	OutOfSlot(*writer.Part)
	// FinishedBefore returns for each of a part's records whether it was stored or got its letter in an attempt that the client has
	// left. It may return nil for none.
	FinishedBefore(*writer.Part) []bool
}

// Step handles the batches of one connection. The goroutine that reads the requests calls ChooseRules and ReadIDs. The
// writer calls Filter in goroutines of its own.
type Step struct {
	cfg      *Config
	store    idtable.KeyStore // nil if no topic has a rule
	client   *step.Client
	writers  *writer.Set
	receipts Receipts
	login    passthrough.Login
	report   reporter

	// Only the goroutine that reads the requests uses these.
	view          *step.View // the request that is being decided on
	ask           *ask.Broker
	rules         ruleChooser
	policyRefused map[kafkaid.TopicID]bool // the topics whose cleanup.policy the client's own user may not see

	wasRefused atomic.Bool // see mustRefuseBehind
	jobCount   atomic.Uint64
	mu         sync.Mutex
	slotOwners map[ids.Slot]*job // the running jobs, by the slots that they have reserved
	refusing   refusing
	askedEnds  recent.Map[uint32, uint32] // see neighbours; by the topic's handle
}

// Init prepares s for a client.
func (s *Step) Init(cfg *Config, client *step.Client, view *step.View, broker *ask.Broker, writers *writer.Set, receipts Receipts) {
	s.cfg, s.client, s.view, s.ask, s.writers, s.receipts = cfg, client, view, broker, writers, receipts
	if cfg.IDs != nil {
		s.store = cfg.IDs.Claims()
	}
	s.askedEnds.Min = ask.MaxConfirmed
	s.login.Init(cfg.IDs, client, view, broker)
	s.rules = ruleChooser{cfg: cfg, client: client, view: view}
	s.report = reporter{cfg: cfg, client: client}
}

// HasRule reports whether a batch is expected to have an enforced rule. It does not wait.
func (s *Step) HasRule(part *wire.ProducePartition) bool {
	return s.cfg.IDs != nil && s.rules.chooseRule(part, s.rules.topicRule(part.Topic, part.TopicID)).rule != nil
}

// ChooseRules sets the Rule of each batch that has an enforced one. It may refuse a batch. It fails only if the
// connection has ended.
func (s *Step) ChooseRules(p *step.Request) error {
	for i := 0; s.cfg.IDs != nil && i < len(s.view.Partitions); i++ {
		part, state := &s.view.Partitions[i], &p.Batches[i]
		if part.Problem != wire.BatchOK || part.Batch.Control() || state.Disposition != step.Untracked {
			continue // the batch is invalid, so the broker will refuse it; or an earlier step has answered it
		}
		if code := s.learnName(part); code != wire.None { // the topic may have a rule
			s.refuse(p, i, code)
			continue
		}
		chosen, err := s.ruleFor(part)
		switch {
		case err != nil:
			return err
		case chosen.rule == nil:
			s.rules.noteRule(part, state, nil)
			if s.cfg.IDs.RulesChanged() || s.rules.topicRule(part.Topic, part.TopicID) != nil { // another Oncegate may enforce one
				s.report.noteUnchecked(part.Topic, part.TopicID)
			}
		case part.Batch.Transactional(): // a record of a transaction that is aborted was never stored
			s.report.skipRule(part, notice.ClientInTransaction)
		default:
			state.Rule, state.WasStamped = chosen.rule, chosen.producerWasStamped
		}
	}
	return nil
}

// ReadIDs reads the ids of each batch that has a Rule, and keeps them in its Stamp for Filter. If the rule can't be
// applied, it clears Rule, or refuses the batch. It fails only if the connection has ended.
//
// Such a batch gets one of Oncegate's producer ids, even if the client has its own. So a retry can be written into the same
// slot later, whoever sends it.
func (s *Step) ReadIDs(p *step.Request) error {
	for i := range p.Batches {
		part, state := &s.view.Partitions[i], &p.Batches[i]
		rule := state.Rule
		if rule == nil {
			continue
		}
		if state.Disposition != step.Untracked { // an earlier step has answered it, perhaps with an error
			s.recordSequence(part, rule)
			s.rules.noteRule(part, state, rule)
			continue
		}
		batch, err := s.admit(p, i, rule)
		if batch == nil && err == nil && state.Disposition == step.Untracked && state.WasStamped { // the broker lacks the client's sequence numbers
			batch, err = s.admit(p, i, withoutIDs)
		}
		switch {
		case s.client.Ctx.Err() != nil:
			return s.client.Ctx.Err()
		case errors.Is(err, ask.Forbidden): // it must not change a producer's state, since it could name another client's producer id
			state.RespondLocally(step.Failure(wire.TopicAuthorizationFailed))
		case err != nil:
			s.refuse(p, i, s.refusalCode(s.codeFor(err, s.report.topicOf(part)), isIdempotent(part)))
		case batch == nil && state.Disposition == step.Local:
			s.recordSequence(part, rule)
		case batch != nil:
			s.meetProducer(batch)
		}
		if batch != nil && p.Acks0 { // each time, so that the notice lasts as long as its cause
			s.client.NoticeOnce(notices.Notice{Kind: notice.Acks0IsWeaker})
		}
		if batch == nil || err != nil {
			state.Rule = nil
		} else {
			p.Stamps[i].IDs = batch
		}
		s.rules.noteRule(part, state, rule)
	}
	return nil
}

// refuse gives batch i an error. It records the batch's sequence numbers, so that the later batches of its producer
// fail, too. A client with acks=0 would not retry, so its batch is left to the later steps instead.
func (s *Step) refuse(p *step.Request, i int, code int16) {
	part, state := &s.view.Partitions[i], &p.Batches[i]
	switch {
	case !p.Acks0:
		state.RespondLocally(step.Failure(code))
		s.recordSequence(part, state.Rule)
	case state.Rule != nil:
		s.report.countUnchecked(s.report.topicOf(part), int(part.Batch.RecordCount))
	}
}

// codeFor returns the error code for a batch whose decision has failed: the broker's refusal, or a retriable one.
func (s *Step) codeFor(err error, topic string) int16 {
	s.client.Log().Debug("can't find out what became of some records; the client gets a retriable error", zap.String("topic", topic), zap.Error(err))
	code := int16(wire.RequestTimedOut)
	switch {
	case errors.Is(err, idtable.ErrNoSchema):
		s.report.noticeNoSchema(topic, err)
		code = wire.NotEnoughReplicas
	case errors.Is(err, sarama.ErrUnknownTopicOrPartition), errors.Is(err, ask.ErrNoTopic): // then clients ask for the topic again
		code = wire.UnknownTopicOrPartition
	}
	return cmp.Or(s.login.CodeOf(err), code)
}

// RecordBytes is the memory that a record with an id takes while it is in flight.
const RecordBytes = 128

// A batch under a rule gets a job, with a goroutine and a copy of at least frame.MinChunk. A partition has only one job at a
// time. So the first few batches of a request are not counted, or a backlog for a few partitions would use up the budget.
const (
	jobBytes = 16 << 10
	fewJobs  = 16
)

// Memory returns how many bytes the request's ids need, and the jobs of its batches. The request's size does not show that: a few
// compressed kilobytes can hold many thousand records.
func (s *Step) Memory() (ofIDs, ofJobs int64) {
	if s.cfg.IDs == nil {
		return 0, 0
	}
	var rule *idtable.Rule
	nameUnknown := false // the topic's name is not known yet, so it may have a rule
	topicIndex, jobs := -1, int64(0)
	for i := range s.view.Partitions {
		part := &s.view.Partitions[i]
		if part.TopicIndex != topicIndex {
			nameUnknown = len(part.Topic) == 0 && s.client.Topics.Name(nil, part.TopicID) == ""
			rule = s.rules.topicRule(part.Topic, part.TopicID)
			topicIndex = part.TopicIndex
		}
		n := part.Batch.RecordCount
		if part.Problem == wire.BatchOK && n <= records.MaxRecords && (nameUnknown || s.rules.chooseRule(part, rule).rule != nil) {
			ofIDs += int64(n) * RecordBytes
			jobs++
		}
	}
	return ofIDs, max(0, jobs-fewJobs) * jobBytes
}

// NoticeForwarded gives a notice that says why the rules are not applied to a batch with acks=0 that is forwarded
// unchanged.
func (s *Step) NoticeForwarded(part *wire.ProducePartition, tooLarge bool) {
	if s.cfg.IDs == nil {
		return
	}
	switch rule := s.rules.topicRule(part.Topic, part.TopicID); {
	case rule == nil:
	case tooLarge:
		s.report.skipRule(part, notice.BatchUnreadable)
	case rule.Observe:
		s.report.skipRule(part, notice.Acks0NotObserved)
	}
}

// learnName finds out the name of a batch's topic, if the client has sent only the topic id. Without the name,
// Oncegate can't tell whether the topic has a rule. If there is no such topic, learnName returns the error that a
// broker would give.
func (s *Step) learnName(part *wire.ProducePartition) (code int16) {
	if len(part.Topic) > 0 {
		return wire.None
	}
	name, err := s.ask.NameOf(part)
	switch {
	case name != "":
		return wire.None
	case err != nil:
		return wire.NotLeaderOrFollower // the client will ask for the topic again, and then Oncegate learns its name
	case s.login.IsPassthrough() && errors.Is(s.ask.TryWriting(part), ask.Forbidden): // its user may not see the topic
		return wire.TopicAuthorizationFailed
	}
	return wire.UnknownTopicID
}
