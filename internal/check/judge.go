package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/upstream"
)

// judgeBrokers finds out what the brokers can do, and whether Oncegate may use it.
func (c *checker) judgeBrokers(all []*visit) {
	var versions []string
	var lacking []*visit
	reached, transactions := 0, 0
	unusable(slices.DeleteFunc(slices.Clone(all), func(v *visit) bool { return v.broker == nil }), c.Problem)
	for _, v := range all {
		b := Broker{ID: -1, Address: v.addr, Reachable: v.err == nil}
		if v.broker != nil {
			b.ID = *v.broker
		}
		c.Cluster.Brokers = append(c.Cluster.Brokers, b)
		if v.err != nil {
			continue
		}
		reached++
		versions = append(versions, v.version())
		switch {
		case errors.Is(v.noID, kerr.ClusterAuthorizationFailed) && c.idempotence != upstream.ByOncegate:
			c.Cluster.ProducerIDs = No
		case v.noID != nil:
			lacking = append(lacking, v)
		case v.metadata != nil && c.Cluster.ProducerIDs == Unknown:
			c.Cluster.ProducerIDs = Yes
		}
		if !slices.Contains(lacking, v) && v.versions.HasKey(int16(kmsg.AddPartitionsToTxn)) && v.versions.HasKey(int16(kmsg.EndTxn)) {
			transactions++
		}
	}
	slices.Sort(versions)
	c.Cluster.Version = strings.Join(slices.Compact(versions), " and ")
	c.Cluster.Idempotence = howMany(reached-len(lacking), reached)
	c.Cluster.Transactions = howMany(transactions, reached)
	// A closed connection, or an unusual error, is no proof for UPSTREAM_IDEMPOTENCE=auto.
	if c.idempotence == upstream.AskBrokers && slices.ContainsFunc(lacking, func(v *visit) bool { return !errors.Is(v.noID, errNoIdempotence) }) {
		c.idempotence = upstream.ByBrokers
	}
	// Without a login, nothing was tried that could prove the setting wrong.
	if c.emulates() && c.Cluster.Idempotence == Yes && c.Cluster.ProducerIDs == Unknown {
		c.Cluster.Idempotence, c.Cluster.Transactions = Unknown, Unknown
	}
	switch {
	case c.emulates() && c.Cluster.Idempotence == Yes:
		c.Note("Kafka seems to have idempotence, and Oncegate doesn't use it", "remove UPSTREAM_IDEMPOTENCE=none, unless Kafka refuses the batches of idempotent producers")
	case c.emulates():
		c.Note("Kafka has no idempotence, so Oncegate recognises retries alone: in rare cases, one is stored twice", "use sidecars, or a gateway with one replica (docs/emulate.md)")
	case len(lacking) > 0:
		c.Problem(fmt.Sprintf("%d of %d brokers have no idempotence, so Oncegate can't protect producers: %v", len(lacking), reached, lacking[0].noID),
			"use a cluster that supports idempotent producers, or set UPSTREAM_IDEMPOTENCE=none (docs/emulate.md)")
	case c.Cluster.ProducerIDs == No:
		c.Problem("Oncegate's user gets no producer id from Kafka, since it lacks rights",
			"give it WRITE and READ on the topics that clients write to; before Kafka 2.8 also IDEMPOTENT_WRITE on the cluster")
	}
}

// emulates reports whether Oncegate would check sequences itself.
func (c *checker) emulates() bool {
	return c.idempotence == upstream.ByOncegate || c.idempotence == upstream.AskBrokers && c.Cluster.Idempotence == No
}

// judgeTopics finds out what Oncegate may do with the topics that it sees.
func (c *checker) judgeTopics(ctx context.Context, from *visit) {
	var answer *kmsg.MetadataResponse
	conn, err := c.dialer.Dial(ctx, from.addr)
	if err == nil {
		defer conn.Close()
		answer, err = c.askMetadata(ctx, conn, from, nil)
	}
	if err != nil {
		c.Note(fmt.Sprintf("the rights on topics were not checked: %v", err), "run the check again")
		return
	}
	c.judgeRetention(ctx, conn, answer.Topics)
	topics := &Topics{WriteOnly: []string{}}
	for _, t := range answer.Topics {
		if t.IsInternal || t.Topic == nil {
			continue
		}
		if t.AuthorizedOperations < 0 {
			return // the broker does not tell
		}
		may := func(o kmsg.ACLOperation) bool { return t.AuthorizedOperations&(1<<o) != 0 }
		topics.Seen++
		if may(kmsg.ACLOperationRead) {
			topics.MayRead++
		}
		if may(kmsg.ACLOperationWrite) {
			topics.MayWrite++
			if !may(kmsg.ACLOperationRead) {
				topics.WriteOnly = append(topics.WriteOnly, *t.Topic)
			}
		}
	}
	slices.Sort(topics.WriteOnly)
	c.Cluster.Topics = topics
	switch {
	case c.Cluster.ProducerIDs == No: // that is a problem already
	case topics.Seen == 0:
		c.Note("Oncegate sees no topic: there is none yet, or its user has no rights on any", "")
	case topics.MayWrite == 0:
		c.Problem("Oncegate's user may not write to any topic", "give it WRITE and READ on the topics that clients write to")
	case len(topics.WriteOnly) > 0:
		c.Note(fmt.Sprintf("Oncegate's user may write to %s, but not read: if an answer gets lost, a retry may be stored twice", some(topics.WriteOnly)),
			"give it READ on the topics that clients write to")
	}
}

// judgeRetention finds topics whose records Kafka deletes while Oncegate still knows their keys.
func (c *checker) judgeRetention(ctx context.Context, conn net.Conn, topics []kmsg.MetadataResponseTopic) {
	var keyed, short []string
	for _, t := range topics {
		if t.Topic != nil && c.plan.Keyed(*t.Topic) {
			keyed = append(keyed, *t.Topic)
		}
	}
	if len(keyed) == 0 {
		return
	}
	const retention, policy = "retention.ms", "cleanup.policy"
	answer, err := c.dialer.Ask(ctx, conn, upstream.AboutSettings(keyed, retention, policy))
	if err != nil {
		return
	}
	for _, t := range answer.(*kmsg.DescribeConfigsResponse).Resources {
		is := make(map[string]string)
		for _, s := range t.Configs {
			if s.Value != nil {
				is[s.Name] = *s.Value
			}
		}
		kept, err := strconv.ParseInt(is[retention], 10, 64)
		if err == nil && kept >= 0 && kept < c.plan.Window.Milliseconds() && strings.Contains(is[policy], "delete") {
			short = append(short, t.ResourceName)
		}
	}
	if slices.Sort(short); len(short) > 0 {
		c.Note(fmt.Sprintf("Kafka deletes messages of %s before IDEMPOTENCY_WINDOW=%v is over, so Oncegate can't always read their keys again", some(short), c.plan.Window),
			"set retention.ms of these topics to a longer time, or IDEMPOTENCY_WINDOW to a shorter one")
	}
}

// some names up to three of the names.
func some(names []string) string {
	const most = 3
	if len(names) > most {
		return fmt.Sprintf("%s and %d more topics", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}

// promises says what producers get.
func promises(k Cluster, stamp, emulates bool) []Producer {
	rarely := ""
	if emulates {
		k.Idempotence, k.Transactions, k.ProducerIDs, rarely = Yes, No, Yes, ", with rare exceptions"
	}
	with := Producer{"with_idempotence", "once", "each batch is stored once" + rarely}
	without := Producer{"without_idempotence", "retry_once", "a message that is sent again is stored once" + rarely}
	transactional := Producer{"transactions", "kafka", "what Kafka itself promises"}
	unconfirmed := Producer{"acks_0", "kafka", "what Kafka itself promises"}
	none := func(p *Producer, text string) { p.Promise, p.Text = "none", text }
	if !stamp || k.Idempotence != Yes || k.ProducerIDs == No {
		none(&without, "nothing: retries may be stored twice")
	}
	if k.Transactions != Yes {
		none(&transactional, "an error: Kafka does not support them")
	}
	if k.Idempotence != Yes {
		none(&with, "an error: Kafka does not support them")
	}
	if k.ProducerIDs == No {
		for _, p := range []*Producer{&with, &transactional} {
			none(p, "an error: Oncegate's user lacks rights")
		}
	}
	if k.Topics != nil && k.Topics.MayWrite == 0 && (k.Topics.Seen > 0 || k.ProducerIDs == No) {
		for _, p := range []*Producer{&with, &without, &transactional, &unconfirmed} {
			none(p, "an error: Oncegate's user lacks rights")
		}
	}
	return []Producer{with, without, transactional, unconfirmed}
}
