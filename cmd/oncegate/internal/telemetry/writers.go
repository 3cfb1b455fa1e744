package telemetry

import (
	"cmp"
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/proxy"
)

// Writers are the rows of the page's table: one for each client and topic.
type Writers struct {
	Rows     []Writer `json:"rows"`     // those that the query selects
	Matching int      `json:"matching"` // how many rows match the search

	Clients         int `json:"clients"`          // how many clients write
	MatchingClients int `json:"matching_clients"` // how many of them have a matching row

	// Unanswered counts the Produce requests that wait. A client has no row while its first one waits for the topic's ids.
	Unanswered int `json:"unanswered"`
}

// Writer is one client that writes to one topic. It has the weakest promise among its active partitions,
// and their batches together. Its Partition is −1.
type Writer struct {
	Producer
	Identity       string     `json:"identity"`        // of its topic's enforced rule; "" if there is none
	PartitionCount int        `json:"partition_count"` // 0 if Oncegate only forwards what the client writes
	Partitions     []Producer `json:"partitions"`      // up to maxPartitions; those with errors first
}

// Errors are the errors that a producer has got lately.
type Errors struct {
	Batches uint64    `json:"batches"`
	Code    string    `json:"code"`    // of the last one
	Last    time.Time `json:"last"`    // when it came
	Failing bool      `json:"failing"` // no success has followed
}

const maxPartitions = 100

// group is a Writer in the making.
type group struct {
	proxy.ProducerState // the sum
	parts               []*proxy.ProducerState
	isFailing           bool
}

type clientKey struct{ id, host string }

// groupByTopic returns a group for each client and topic.
func groupByTopic(v *scene, all []proxy.ProducerState) (groups []*group) {
	type key struct {
		clientKey
		topic string
	}
	byKey := make(map[key]*group)
	for i := range all {
		p := &all[i]
		at := key{clientKey{p.ClientID, p.Host}, p.Topic}
		g := byKey[at]
		if g == nil {
			g = &group{ClientID: p.ClientID, Host: p.Host, Topic: p.Topic, Partition: -1}
			byKey[at] = g
			groups = append(groups, g)
		}
		g.add(p)
		g.isFailing = g.isFailing || !v.failureOf(p).Since.IsZero()
	}
	for _, g := range groups {
		g.choosePromise()
	}
	return groups
}

func (g *group) add(p *proxy.ProducerState) {
	g.parts = append(g.parts, p)
	g.Connected = g.Connected || p.Connected
	g.Stored = min(g.Stored+p.Stored, dedup.MaxInFlight)
	g.InFlight = min(g.InFlight+p.InFlight, dedup.MaxInFlight)
	g.Waiting = min(g.Waiting+p.Waiting, dedup.MaxInFlight)
	if p.Used.After(g.Used) {
		g.Used = p.Used
	}
}

// choosePromise takes the weakest promise among the partitions that were written last. Others may have theirs
// from an earlier rule.
func (g *group) choosePromise() {
	const together = 2 * time.Second
	g.Promise, g.Why = proxy.StoredOnce+1, ""
	for _, p := range g.parts {
		isActive := p.Used.IsZero() || g.Used.Sub(p.Used) <= together
		if isActive && cmp.Or(cmp.Compare(p.Promise, g.Promise), cmp.Compare(p.Why, g.Why)) < 0 {
			g.Promise, g.Why = p.Promise, p.Why
		}
	}
}

// writers returns the rows that the query selects. describe turns a partition, or a sum, into its JSON.
func (q *producerQuery) writers(v *scene, all []proxy.ProducerState, describe func(*proxy.ProducerState) Producer) Writers {
	groups := groupByTopic(v, all)
	clients := countClients(groups)
	groups = slices.DeleteFunc(groups, func(g *group) bool { return !slices.ContainsFunc(g.parts, q.matches) })
	slices.SortFunc(groups, func(a, b *group) int {
		if q.failingFirst && a.isFailing != b.isFailing {
			return trueFirst(a.isFailing, b.isFailing)
		}
		return q.compare(&a.ProducerState, &b.ProducerState)
	})
	list := Writers{Rows: []Writer{}, Matching: len(groups), Clients: clients, MatchingClients: countClients(groups)}
	for _, g := range groups[:min(len(groups), q.limit)] {
		list.Rows = append(list.Rows, g.writer(v, describe))
	}
	return list
}

func trueFirst(a, b bool) int { return cmp.Compare(oneIf(b), oneIf(a)) }

func countClients(groups []*group) int {
	clients := make(map[clientKey]bool)
	for _, g := range groups {
		clients[clientKey{g.ClientID, g.Host}] = true
	}
	return len(clients)
}

func (g *group) writer(v *scene, describe func(*proxy.ProducerState) Producer) Writer {
	w := Writer{Producer: describe(&g.ProducerState), Partitions: []Producer{}}
	if v.enforces(g.Topic) {
		w.Identity = identityOf(v.ruleOf(g.Topic).Name)
	}
	slices.SortFunc(g.parts, func(a, b *proxy.ProducerState) int {
		return cmp.Or(trueFirst(v.failureOf(a).Batches > 0, v.failureOf(b).Batches > 0), cmp.Compare(a.Partition, b.Partition), b.Used.Compare(a.Used))
	})
	for i, p := range g.parts {
		// A client that has had several producer ids has a state for each. The newest stands for all.
		if p.Partition < 0 || i > 0 && p.Partition == g.parts[i-1].Partition {
			continue
		}
		w.PartitionCount++
		w.Errors = w.Errors.plus(errorsOf(v, p))
		if len(w.Partitions) < maxPartitions {
			w.Partitions = append(w.Partitions, describe(p))
		}
	}
	return w
}

// errorsOf returns the errors of one partition.
func errorsOf(v *scene, p *proxy.ProducerState) Errors {
	f := v.failureOf(p)
	if f.Batches == 0 {
		return Errors{}
	}
	return Errors{Batches: f.Batches, Code: errorName(f.Code), Last: f.Last, Failing: !f.Since.IsZero()}
}

func (e Errors) plus(other Errors) Errors {
	if other.Last.After(e.Last) {
		e.Code, e.Last = other.Code, other.Last
	}
	e.Batches += other.Batches
	e.Failing = e.Failing || other.Failing
	return e
}
