package proxy

import (
	"maps"
	"slices"
	"time"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/proxy/lanes"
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

// promised is what Oncegate promises for batches, and why.
type promised struct {
	promise Promise
	why     string
}

var (
	byProducerID  = &promised{StoredOnce, "sends a producer id"}
	byBroker      = &promised{KafkasOwn, "SASL passes through, so Kafka itself answers retries"}
	byStamp       = &promised{RetryOnce, "sends no producer id, so Oncegate adds one"}
	byKey         = &promised{StoredOnce, "its messages have idempotency keys"}
	inTransaction = &promised{KafkasOwn, "writes in transactions"}
	notAnswered   = &promised{Nothing, "wants no answer (acks=0)"}
	stampIsOff    = &promised{Nothing, "sends no producer id, and STAMP is off"}
	noneIsGiven   = &promised{Nothing, "sends no producer id, and the brokers give none to Oncegate"}
)

// unstamped returns why batches without a producer id pass as they are.
func (s *session) unstamped() *promised {
	if !s.proxy.cfg.Stamp {
		return stampIsOff
	}
	return noneIsGiven
}

// notePassing sets passes, and says so if the client is not protected.
func (s *session) notePassing(how *promised) {
	if s.passes.Load() != how {
		s.passes.Store(how)
		s.noticePassing(how)
	}
}

// owner is a client as the status page names it.
type owner struct{ name, host string }

func (s *session) owner() owner { return owner{s.name(), s.host} }

// ProducerStates returns who writes, in no order, and whether there are more: it stops at some
// 60,000. It holds each lock for a moment only.
func (p *Proxy) ProducerStates() (all []ProducerState, more bool) {
	p.mu.Lock()
	sessions := slices.Collect(maps.Keys(p.sessions))
	p.mu.Unlock()
	lines, owners := p.departed.since(p.at(p.seconds()).Add(-p.cfg.Idle))
	connected, ids, inFlight := make(map[owner]bool), make(map[int64]bool), make(map[dedup.Key]int)
	for _, s := range sessions {
		connected[s.owner()] = true
		if id := s.producerID.Load() - 1; id >= 0 {
			owners[id], ids[id] = s.owner(), true
		}
		if how := s.passes.Load(); how != nil {
			lines[line{s.owner(), 0, -1, how}] = ProducerState{}
		}
		s.countAwaited(inFlight)
		s.mu.Lock()
		producers := slices.Clone(s.reader.producers)
		s.mu.Unlock()
		for _, one := range producers {
			s.tell(one, lines.add)
		}
	}
	views, more := p.windows.Look()
	names := p.topics.Load()
	all = make([]ProducerState, 0, len(lines)+len(views))
	for at, w := range lines {
		w.ClientID, w.Host, w.Connected = at.name, at.host, connected[at.owner]
		w.Topic, w.Partition, w.Promise, w.Why = names.NameOf(at.topic), at.partition, at.promise, at.why
		all = append(all, w)
	}
	how := byProducerID
	if p.cfg.Cluster.Guarded() {
		how = byBroker
	}
	for _, v := range views {
		by := owners[v.ProducerID]
		all = append(all, ProducerState{
			ClientID: by.name, Host: by.host, Connected: ids[v.ProducerID], Topic: names.NameOf(v.Topic), Partition: v.Partition,
			Stored: v.Stored, InFlight: min(inFlight[v.Key], dedup.MaxInFlight), Waiting: min(v.Waiting, dedup.MaxInFlight), Used: p.at(v.Used),
			Promise: how.promise, Why: how.why,
		})
	}
	return all, more || len(lines) >= mostLines
}

// mostAwaited limits how long countAwaited holds a session's lock.
const mostAwaited = 1024

// countAwaited counts the batches that have a sequence and no answer yet, by their windows.
func (s *session) countAwaited(by map[dedup.Key]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	looked := 0
	for i := range s.pending.size {
		p := s.pending.at(i)
		if p.reply != replyProduce || p.silent() {
			continue
		}
		for j := range p.batches {
			if looked++; looked > mostAwaited {
				return
			}
			if b := &p.batches[j].tracked; b.Link != 0 {
				by[b.Key]++
			}
		}
	}
}

// tell calls f for each partition that a producer has stamped batches for in this session.
func (s *session) tell(p *lanes.Producer, f func(line, ProducerState)) {
	p.Look(s.link, func(v lanes.View) {
		w, how := ProducerState{Stored: min(v.Stored, dedup.MaxInFlight), Used: s.proxy.at(v.Used)}, byStamp
		if v.InFlight {
			w.InFlight = 1
		}
		if v.Keyed {
			how = byKey
		}
		if w.Stored+w.InFlight > 0 {
			f(line{s.owner(), v.Topic, v.Index, how}, w)
		}
	})
}

// at returns the time that the coarse clock has shown as seconds.
func (p *Proxy) at(seconds uint32) time.Time {
	return p.started.Add(time.Duration(seconds) * time.Second)
}
