// Package check examines a Kafka cluster before Oncegate is deployed: whether Oncegate can work
// with it, what producers would get, and what to repair first.
package check

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/identity"
	"github.com/oncegate/oncegate/internal/match"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/upstream"
)

// Plan says what Oncegate is to do.
type Plan struct {
	Stamp  bool          // protect producers without idempotence
	Rules  []Rule        // for idempotency keys; the first one that names a topic counts
	Window time.Duration // how long it remembers keys
	Room   Room

	Registry *identity.Registry // nil if the settings name none
	OwnUsers bool               // clients log in to Oncegate
	Rebuild  bool               // lost keys are to be read from their topics
}

// Rule says what makes the records of some topics unique.
type Rule struct {
	Topics  string // as the user has written them
	Has     func(topic string) bool
	By      string // header, key, content or parts
	Enforce bool

	Text          string             // the whole rule
	Identity      *identity.Identity // nil if no record can have it
	Window        time.Duration      // 0 for that of the plan
	RejectMissing bool
	OnCompacted   bool // compacted=enforce

	RejectConflicts bool
	DropConflicts   bool   // the rule itself says conflict=drop
	DeadLetter      string // the topic for what it leaves out; may be empty
	Deliveries      match.Deliveries
}

type checker struct {
	*Report
	dialer *upstream.Dialer
	plan   Plan
	// idempotence says who has to check the sequences of producers.
	idempotence upstream.Idempotence
	topics      []topic // nil if they are not known
}

// Kafka examines the cluster that up leads to, and adds what it finds to the report. Nothing
// changes in the cluster, but each broker gives out a producer id.
func (r *Report) Kafka(ctx context.Context, up upstream.Config, plan Plan) {
	asked := up.Idempotence
	up.ClientID, up.Idempotence = wire.Checker, upstream.ByBrokers
	c := &checker{Report: r, dialer: upstream.NewDialer(up), plan: plan, idempotence: asked}
	for _, rule := range plan.Rules {
		r.Rules = append(r.Rules, RuleReport{Rule: rule.Text, Samples: []Sample{}})
	}
	c.judgeRegistry(ctx)
	defer c.judgeDoubts()
	entries := c.visitAll(ctx, up.Brokers, nil)
	at := slices.IndexFunc(entries, func(v *visit) bool { return v.err == nil })
	if at < 0 {
		unusable(entries, r.Problem)
		return
	}
	first := entries[at]
	r.Cluster = &Cluster{ProducerIDs: Unknown}
	brokers := c.visitBrokers(ctx, entries, first)
	c.judgeEntries(entries)
	c.judgeBrokers(brokers)
	if first.metadata != nil {
		c.judgeTopics(ctx, first)
	} else {
		plan.Stamp = c.judgeClientLogins(first)
	}
	c.judgeDeadLetters(ctx, first.addr)
	r.Producers = promises(*r.Cluster, plan.Stamp, plan.enforces(), c.emulates())
}

// visitAll visits all addresses at the same time, but for those that were visited before.
func (c *checker) visitAll(ctx context.Context, addrs []string, before []*visit) []*visit {
	all := make([]*visit, len(addrs))
	var visiting sync.WaitGroup
	for i, addr := range addrs {
		if known := slices.IndexFunc(before, func(v *visit) bool { return v.addr == addr }); known >= 0 {
			all[i] = before[known]
			continue
		}
		visiting.Go(func() { all[i] = c.visit(ctx, addr) })
	}
	visiting.Wait()
	return all
}

// visitBrokers visits the brokers at the addresses that Kafka gives to clients. If Kafka gives
// none without a login, the bootstrap addresses stand for them.
func (c *checker) visitBrokers(ctx context.Context, entries []*visit, first *visit) []*visit {
	if first.metadata == nil {
		return entries
	}
	brokers := slices.Clone(first.metadata.Brokers)
	slices.SortFunc(brokers, func(a, b kmsg.MetadataResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) })
	addrs := make([]string, len(brokers))
	for i, b := range brokers {
		addrs[i] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	all := c.visitAll(ctx, addrs, entries)
	for i, v := range all {
		v.broker = &brokers[i].NodeID
	}
	return all
}

// unusable adds a fault for the addresses that can't be used, one for each reason.
func unusable(visits []*visit, add func(text, do string)) {
	names := make(map[[2]string][]string)
	var reasons [][2]string
	for _, v := range visits {
		if v.err == nil {
			continue
		}
		why, do := v.reason()
		reason := [2]string{why, do}
		if names[reason] == nil {
			reasons = append(reasons, reason)
		}
		names[reason] = append(names[reason], v.name())
	}
	for _, reason := range reasons {
		add(strings.Join(names[reason], ", ")+" can't be used: "+reason[0], reason[1])
	}
}

// judgeEntries looks for faults of UPSTREAM_BROKERS.
func (c *checker) judgeEntries(entries []*visit) {
	var gates, others []*visit
	var ids, each []string
	for _, v := range entries {
		switch {
		case v.broker != nil && v.err != nil: // judgeBrokers reports it
		case errors.Is(v.err, upstream.ErrOncegate):
			gates = append(gates, v)
		case v.err != nil:
			others = append(others, v)
		case v.metadata != nil && v.metadata.ClusterID != nil:
			ids = append(ids, *v.metadata.ClusterID)
			each = append(each, v.addr+" leads to "+*v.metadata.ClusterID)
		}
	}
	unusable(gates, c.Problem)
	unusable(others, c.Note) // Oncegate uses the other addresses
	if len(ids) > 0 {
		c.Cluster.ID = ids[0]
	}
	if slices.ContainsFunc(ids, func(id string) bool { return id != ids[0] }) {
		c.Problem("UPSTREAM_BROKERS has addresses of different clusters: "+strings.Join(each, ", "), "set it to the addresses of one cluster")
	}
}
