package proxy

import (
	"time"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/proxy/internal/roster"
)

// ProducerState is one client that writes to one partition, for a person to read.
type ProducerState struct {
	ClientID  string // "" if it is not known
	Host      string // "loopback" for this machine
	Connected bool
	Topic     string // "" if it is gone, or where Oncegate does not follow what the client writes
	Partition int32  // −1 where Oncegate does not follow what the client writes
	// The newest batches, dedup.MaxInFlight of each kind at most.
	Stored, InFlight, Waiting int
	Used                      time.Time // when the last one came; zero if it is not known
	Promise                   Promise
	Why                       string // the reason for the promise, in a few words
}

// Promise is what Oncegate promises for what a client writes.
type Promise uint8

const (
	Nothing    Promise = iota // a retry may be stored twice
	KafkasOwn                 // Kafka's own promise; Oncegate only forwards
	RetryOnce                 // a retry is stored once, if the client has got no success
	StoredOnce                // each batch is stored once
)

// promises says what Oncegate promises for batches, and why.
var promises = map[roster.How]struct {
	promise Promise
	why     string
}{
	roster.ByProducerID:  {StoredOnce, "sends a producer id"},
	roster.ByBroker:      {KafkasOwn, "SASL passes through, so Kafka itself answers retries"},
	roster.ByStamp:       {RetryOnce, "sends no producer id, so Oncegate adds one"},
	roster.ByKey:         {StoredOnce, "its messages have ids"},
	roster.InTransaction: {KafkasOwn, "writes in transactions"},
	roster.NotAnswered:   {Nothing, "wants no answer (acks=0)"},
	roster.StampIsOff:    {Nothing, "sends no producer id, and STAMP is off"},
	roster.NoneIsGiven:   {Nothing, "sends no producer id, and the brokers give none to Oncegate"},
	roster.OldProtocol:   {Nothing, "sends Produce v0 to v2"},
}

// ProducerStates returns who writes, in no order, and whether there are more: it stops at some
// 60,000. It holds each lock for a moment only.
func (p *Proxy) ProducerStates() (all []ProducerState, more bool) {
	sessions := p.allSessions()
	seen := p.common.Departed.Since(p.clock.At(p.clock.Seconds()).Add(-p.cfg.Idle))
	for _, s := range sessions {
		s.Pipeline().Look(seen)
	}
	views, more := p.windows.Look()
	names := p.kafka.Topics()
	all = make([]ProducerState, 0, len(seen.Lines)+len(views))
	for at, w := range seen.Lines {
		how := promises[at.How]
		all = append(all, ProducerState{
			ClientID: at.Name, Host: at.Host, Connected: seen.Connected[at.Owner], Topic: names.NameOf(at.Topic), Partition: at.Partition,
			Stored: w.Stored, InFlight: w.InFlight, Used: w.Used, Promise: how.promise, Why: how.why,
		})
	}
	how := promises[roster.ByProducerID]
	if p.cfg.Cluster.Guarded() {
		how = promises[roster.ByBroker]
	}
	for _, v := range views {
		by := seen.Owners[v.ProducerID]
		all = append(all, ProducerState{
			ClientID: by.Name, Host: by.Host, Connected: seen.InUse[v.ProducerID], Topic: names.NameOf(v.Topic), Partition: v.Partition,
			Stored: v.Stored, InFlight: min(seen.InFlight[v.Key], dedup.MaxInFlight), Waiting: min(v.Waiting, dedup.MaxInFlight), Used: p.clock.At(v.Used),
			Promise: how.promise, Why: how.why,
		})
	}
	return all, more || len(seen.Lines) >= roster.MaxLines
}
