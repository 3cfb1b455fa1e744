// Package passthrough lets keys work for a client that logs in to the broker itself. Oncegate then has no
// rights of its own. All that it asks, reads or writes for the client goes over the client's connection.
//
// That has two consequences. No broker sees a batch whose keys are all known, so the client's right to
// write is checked before its keys are looked at (this file). And some slots can't be reached, since
// another broker leads them or the user may not read (detour.go).
package passthrough

import (
	"errors"

	"github.com/oncegate/oncegate/internal/kafkalog"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/keyed"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/upstream"
)

// Login is the login of one connection. Unless a method says otherwise, it is for the goroutine that reads
// the requests.
type Login struct {
	keys   *keyed.Keys
	store  keyed.KeyStore
	sent   *Sent
	client *step.Client
	view   *step.View
	ask    *ask.Broker

	noTopicIDs bool              // the broker has told none
	untold     map[[16]byte]bool // the topics of which the broker does not tell this user whether they are compacted
	joins      map[joiner]bool   // see MayJoin
}

// Init prepares l for a client, whose requests are read into view. All connections share sent.
func (l *Login) Init(k *keyed.Keys, sent *Sent, client *step.Client, view *step.View, broker *ask.Broker) {
	l.keys, l.sent, l.client, l.view, l.ask = k, sent, client, view, broker
	if k != nil {
		l.store = k.KeyStore()
	}
}

// IsPassthrough reports whether the client logs in to the broker itself.
func (l *Login) IsPassthrough() bool { return l.client.SASLPassthrough.Load() }

// Why Admit does not let a rule be applied.
var (
	ErrNoLogin    = errors.New("the client has not logged in, so the broker will end its connection")
	ErrNoTopicIDs = errors.New("the brokers give topics no ids")
	ErrUntold     = errors.New("the broker does not tell whether the topic is compacted")
)

var noRebuild = notices.Notice{
	What:   "IDEMPOTENCY_REBUILD has no effect: clients log in to the brokers themselves, so Oncegate can't read lost ids from the topics",
	Remedy: "keep the ids in STATE_DIR or IDEMPOTENCY_STORE, and remove the setting; or give Oncegate a user (UPSTREAM_SASL_MECHANISM)",
}

// Admit must succeed before the keys of batch i are looked at. So a client that may not write learns
// nothing of them, and claims none. Its error is then an ask.Refusal.
func (l *Login) Admit(i int, rule *keyed.Rule) error {
	if !l.IsPassthrough() {
		if l.view.Acks == 0 && l.client.Common.Cluster.Guarded() { // with acks, the broker has ended the connection by now
			return ErrNoLogin
		}
		return nil
	}
	if l.keys.Rebuild {
		l.client.Notice(noRebuild)
	}
	if l.noTopicIDs {
		return ErrNoTopicIDs
	}
	if err := l.ask.MayWrite(i); errors.Is(err, ask.ErrUnstampable) {
		l.noTopicIDs = true
		return ErrNoTopicIDs
	} else if err != nil {
		return err
	}
	return l.learnPolicy(i, rule)
}

// learnPolicy finds out whether batch i's topic is compacted, if that matters to the rule. If the broker does
// not tell, a rule by content is enforced as the user has asked. Others are not applied.
func (l *Login) learnPolicy(i int, rule *keyed.Rule) error {
	if rule.By == records.ByHeader {
		return nil
	}
	part := &l.view.Partitions[i]
	id := l.client.Topics.ID(part.Topic, part.TopicID)
	if identity := rule.Identity(id); !identity.SkipsCompacted() {
		return nil
	}
	if l.untold[id] {
		return ErrUntold
	}
	_, err := l.keys.IsCompacted(id, func() (bool, error) {
		compacted, told, err := l.ask.ViewLog(i).Compacts(l.client.Ctx)
		switch {
		case told || err != nil && !upstream.IsFinal(err):
			return compacted, err
		case rule.By != records.ByContent:
			return false, ErrUntold
		}
		l.client.Notice(notices.Notice{
			What:   "can't find out whether a topic with a rule by content is compacted; if it is, a value that is meant to replace a newer one may be left out",
			Remedy: "give the clients' users DESCRIBE_CONFIGS on the topic and restart Oncegate, or use header:NAME in the rule",
			Topic:  l.client.Topics.Name(part.Topic, part.TopicID),
		})
		return false, nil
	})
	if err == ErrUntold {
		if l.untold == nil || len(l.untold) >= ask.MaxConfirmed {
			l.untold = make(map[[16]byte]bool)
		}
		l.untold[id] = true
	}
	return err
}

// CodeOf returns the broker's own error for a batch on which no decision could be made, or wire.None.
func (l *Login) CodeOf(err error) int16 {
	var refusal ask.Refusal
	switch {
	case errors.As(err, &refusal):
		return int16(refusal)
	case l.IsPassthrough() && kafkalog.IsElsewhere(err): // only the client can go to the leader
		return wire.NotLeaderOrFollower
	}
	return wire.None
}
