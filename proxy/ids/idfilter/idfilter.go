package idfilter

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/ids/originals"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/recent"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/proxy/ids/idreport"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/ids/passthrough"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/proxy/step/ask"
	"github.com/oncegate/oncegate/proxy/track/windows"
	"github.com/oncegate/oncegate/proxy/writer"
)

// This file has the filter's state, and the two calls that a Produce request passes when it arrives: ChooseRules and ReadIDs.
//
// A rule is enforced if it skips repeats. Otherwise it only observes, and counts them. A notice tells the operator of a problem.
// A batch's Disposition says who answers it: Local means Oncegate itself, and Untracked that no step has taken the batch yet.

// Config holds what the steps of all connections share.
type Config struct {
	*step.Common
	IDs         *idtable.Table // nil if no topic has a rule
	Windows     *windows.Table
	Originals   *originals.Finder
	DeadLetters *deadletter.Writer
	Tracer      idreport.Tracer // nil for none

	report          idreport.Config
	unknownPolicies sync.Map // a kafkalog.Policy by topic id, if a broker has refused to tell the cleanup.policy
	compressions    sync.Map // a compression by topic name, for the topics that have got dated batches
	history         ruleHistory
}

// Init gives the counters and notices their settings. It must be called before the first connection.
func (c *Config) Init() {
	c.report.Common, c.report.IDs, c.report.IsPolicyUnknown = c.Common, c.IDs, c.isPolicyUnknown
	c.report.Tracer = c.Tracer
}

// Receipts recognises retries by their content, which is the only way for a record without an id. Package stamping implements it.
type Receipts interface {
	// InSlot records that a part's records are about to go into a slot. written is a batch of these records, or nil if all go
	// there.
	InSlot(part *writer.Part, written []byte)
	// OutOfSlot undoes InSlot, since the records are not stored there.
	OutOfSlot(*writer.Part)
	// FinishedBefore returns for each of a part's records whether it was stored or got its letter in an attempt that the client
	// has left. It may return nil for none.
	FinishedBefore(*writer.Part) []bool
}

// Step handles the batches of one connection. The goroutine that reads the requests calls ChooseRules and ReadIDs. The
// writer calls Filter in goroutines of its own.
type Step struct {
	cfg      *Config
	client   *step.Client
	writers  *writer.Set
	receipts Receipts
	login    passthrough.Login
	report   idreport.Reporter

	// Only the goroutine that reads the requests uses these.
	view          *step.View // the request that is being decided on
	ask           *ask.Broker
	rules         ruleChooser
	chosen        []choice                 // for each batch of the request, from ChooseRules to ReadIDs
	policyRefused map[kafkaid.TopicID]bool // the topics whose cleanup.policy the client's own user may not see

	wasRefused atomic.Bool // the last batch with ids was refused, since the store was down or full
	jobCount   atomic.Uint64
	jobsBySlot jobsBySlot

	mu        sync.Mutex // guards the following
	refusing  refusing
	askedEnds recent.Map[uint32, uint32] // by topic handle: the second of the last request for all its end offsets
}

// Init prepares s for a client.
func (s *Step) Init(cfg *Config, client *step.Client, view *step.View, broker *ask.Broker, writers *writer.Set, receipts Receipts) {
	s.cfg, s.client, s.view, s.ask, s.writers, s.receipts = cfg, client, view, broker, writers, receipts
	s.askedEnds.Min = ask.MaxConfirmed
	s.login.Init(cfg.IDs, client, view, broker)
	s.rules = ruleChooser{cfg: cfg, client: client, view: view}
	s.report = idreport.New(&cfg.report, client)
}

// HasRule reports whether a batch is expected to get an enforced rule. The connection uses it to prepare for the writer, such as
// by asking for a producer id. It is only a forecast: it does not wait or ask the broker, as ChooseRules may.
func (s *Step) HasRule(part *wire.ProducePartition) bool {
	return s.cfg.IDs != nil && s.rules.chooseRule(part, s.rules.topicRule(part.Topic, part.TopicID)).rule != nil
}

// ChooseRules finds the enforced rule for each batch of a request, keeps it for ReadIDs, and sets the batch's HasRule. A batch in
// a transaction gets no rule, but a notice. One whose topic name can't be learnt is refused, since that topic may have a rule.
// ChooseRules fails only if the connection has ended.
func (s *Step) ChooseRules(p *step.Request) error {
	if s.cfg.IDs == nil {
		return nil
	}
	s.chosen = append(s.chosen[:0], make([]choice, len(s.view.Partitions))...)
	for i := range s.view.Partitions {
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
			// The rule may only observe here, or be gone, while another Oncegate enforces it.
			mayBeEnforcedElsewhere := s.cfg.IDs.RulesEverChanged() || s.rules.topicRule(part.Topic, part.TopicID) != nil
			if mayBeEnforcedElsewhere { // that one must not assume that the store has this batch's ids
				s.report.SaveUnchecked(part.Topic, part.TopicID)
			}
		case part.Batch.Transactional(): // the transaction may be aborted, and then its ids must not count as stored
			s.report.CountWithoutRule(part, notice.ClientInTransaction)
		default:
			state.HasRule, s.chosen[i] = true, chosen
		}
	}
	return nil
}

// ReadIDs reads the ids of each batch that has a rule, and keeps them in the request's Stamps for Filter. If the rule can't be
// applied, it clears the batch's HasRule, or refuses the batch. It fails only if the connection has ended.
//
// A batch that keeps its rule gets one of Oncegate's producer ids, even if the client has its own. So a retry can be written into
// the same slot later, whoever sends it.
func (s *Step) ReadIDs(p *step.Request) error {
	for i := range p.Batches {
		part, state := &s.view.Partitions[i], &p.Batches[i]
		if !state.HasRule {
			continue
		}
		rule := s.chosen[i].rule
		if state.Disposition != step.Untracked { // an earlier step has answered it, perhaps with an error
			s.noteAnsweredArrival(part, rule)
			s.rules.noteRule(part, state, rule)
			continue
		}
		batch, err := s.admit(p, i, rule) // nil without an error if admit has refused the batch, or the rule can't be applied
		isRuleSkipped := batch == nil && err == nil && state.Disposition == step.Untracked
		if isRuleSkipped && s.chosen[i].producerWasStamped {
			// Its earlier batches went under Oncegate's producer id. The broker has never seen its own sequence numbers, so
			// Oncegate must go on checking them.
			batch, err = s.admit(p, i, idtable.WithoutIDs)
		}
		switch {
		case s.client.Ctx.Err() != nil:
			return s.client.Ctx.Err()
		case errors.Is(err, ask.Forbidden): // record no sequence numbers: the batch may have another client's producer id
			state.RespondLocally(step.Failure(wire.TopicAuthorizationFailed))
		case err != nil:
			s.refuse(p, i, s.refusalCode(s.codeFor(err, s.report.TopicOf(part)), isIdempotent(part)))
		case batch == nil && state.Disposition == step.Local: // admit has refused it
			s.noteAnsweredArrival(part, rule)
		case batch != nil:
			s.noteArrival(batch)
		}
		if batch != nil && p.Acks0 { // each time, so that the notice lasts as long as its cause
			s.report.NoticeClient("", notice.Acks0IsWeaker)
		}
		if batch == nil || err != nil {
			state.HasRule = false
		} else {
			p.Stamps[i].IDs = batch
		}
		s.rules.noteRule(part, state, rule)
	}
	return nil
}

// refuse answers batch i with an error code. It records the batch's sequence numbers, so that the later batches of its producer
// fail, too. A client with acks=0 would not retry, so its batch is not refused: it goes on unchecked, and is counted as such.
func (s *Step) refuse(p *step.Request, i int, code int16) {
	part, state := &s.view.Partitions[i], &p.Batches[i]
	switch {
	case !p.Acks0:
		state.RespondLocally(step.Failure(code))
		s.noteAnsweredArrival(part, s.chosen[i].rule)
	case state.HasRule:
		s.report.CountUnchecked(s.report.TopicOf(part), int(part.Batch.RecordCount))
	}
}

// codeFor returns the Kafka error code for a batch that could not be checked because of err. If the broker has refused the
// client, that is the broker's own code. Otherwise it is a retriable one, so that the client sends the batch again.
func (s *Step) codeFor(err error, topic string) int16 {
	s.client.Log().Debug("can't find out what became of some records; the client gets a retriable error", zap.String("topic", topic), zap.Error(err))
	code := int16(wire.RequestTimedOut)
	switch {
	case errors.Is(err, idtable.ErrNoSchema): // the Schema Registry did not answer
		s.report.NoticeNoSchema(topic, err)
		code = wire.NotEnoughReplicas
	case errors.Is(err, sarama.ErrUnknownTopicOrPartition), errors.Is(err, ask.ErrNoTopic): // then clients ask for the topic again
		code = wire.UnknownTopicOrPartition
	}
	return cmp.Or(s.login.CodeOf(err), code)
}

// NoticeForwarded tells the operator why a batch with acks=0 is forwarded without its topic's rule. Either its request is too
// large for the memory budget, or the rule only observes, and no response will show that the batch is stored.
func (s *Step) NoticeForwarded(part *wire.ProducePartition, tooLarge bool) {
	if s.cfg.IDs == nil {
		return
	}
	switch rule := s.rules.topicRule(part.Topic, part.TopicID); {
	case rule == nil:
	case tooLarge:
		s.report.CountWithoutRule(part, notice.BatchUnreadable)
	case rule.Observe:
		s.report.CountWithoutRule(part, notice.Acks0NotObserved)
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
