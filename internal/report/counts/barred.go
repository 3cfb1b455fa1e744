package counts

import (
	"maps"
	"time"
)

// A client that learns from Metadata that it can't write to a topic sends no more Produce requests. It only keeps asking.
// This file counts such answers as failed writes.

const (
	// A client insists on a topic if it asks for so long, without a longer pause than asksEach. An election or the creation of
	// a topic is over sooner, and a monitor asks less often.
	insistsAfter = 10 * time.Second
	asksEach     = 10 * time.Second
	// maxInSet limits a clientSet.
	maxInSet = 4096
)

// Interest says how likely it is that a client wants to write to a topic for which it asks.
type Interest uint8

const (
	Unlikely     Interest = iota // only a failed write would show it
	Possible                     // unless the client is a bystander
	UntilSuccess                 // unless a write of the client has succeeded, on any connection and to any topic
	// OnOtherConnection is UntilSuccess if the client has asked for a producer id elsewhere, and is no bystander. Java asks for
	// that over its bootstrap connection, and for its topics over another.
	OnOtherConnection
	Likely
)

// asking is a run of answers that bar a client from a topic.
type asking struct{ first, last time.Time }

// Bar records that Metadata has told a client that it can't write to a topic, or to a part of it. That is a failure if the
// client's writes have failed there, or if it seems to be a producer and insists.
func (all *Failures) Bar(to Target, code int16, leader int32, interest Interest, now time.Time) {
	to = to.topicOnly()
	all.mu.Lock()
	defer all.mu.Unlock()
	before := all.known[to]
	// A guess goes on only while its reason does.
	hasFailed := now.Sub(all.topics[to].lastError) <= failingFor || before.goesOn(now) && !before.isGuess
	if hasFailed || all.wantsToWrite(to, interest) && (before.goesOn(now) || all.insists(to, now)) {
		all.fail(to, Failure{Code: code, Leader: leader, Last: now, Barred: true, isGuess: !hasFailed})
	}
}

// wantsToWrite adds what the client's other connections have shown to the interest of one. The caller holds mu.
func (all *Failures) wantsToWrite(to Target, interest Interest) bool {
	switch client := to.clientOnly(); interest {
	case Possible:
		return !all.bystanders[client]
	case UntilSuccess:
		return !all.writers[client]
	case OnOtherConnection:
		return all.producers[client] && !all.bystanders[client] && !all.writers[client]
	}
	return interest == Likely
}

// insists records a question, and reports whether the client has now asked for long enough. The caller holds mu.
func (all *Failures) insists(to Target, now time.Time) bool {
	run, known := all.asking[to]
	if !known && len(all.asking) == maxFailures {
		return false
	}
	if now.Sub(run.last) > asksEach {
		run.first = now
	}
	run.last = now
	if all.asking == nil {
		all.asking = make(map[Target]asking)
	}
	all.asking[to] = run
	return now.Sub(run.first) >= insistsAfter
}

// sweepAsking forgets the clients that no longer ask. The caller holds mu.
func (all *Failures) sweepAsking(now time.Time) {
	maps.DeleteFunc(all.asking, func(_ Target, run asking) bool { return now.Sub(run.last) > asksEach })
}

// Admit records that Metadata has shown a client a topic without a fault. That undoes Bar.
func (all *Failures) Admit(to Target) {
	to = to.topicOnly()
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.asking, to)
	if all.known[to].Barred {
		all.end(to)
	}
}

// NoteBystander records that a client reads or manages topics. So it has other reasons to ask for them than to write.
func (all *Failures) NoteBystander(client Target) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.bystanders.add(client)
}

// NoteProducer records that a client has asked for a producer id.
func (all *Failures) NoteProducer(client Target) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.producers.add(client)
}

// NoteWriter records that a write of a client has succeeded.
func (all *Failures) NoteWriter(client Target) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.writers.add(client)
}

// clientSet has up to maxInSet clients, by clientOnly.
type clientSet map[Target]bool

func (set *clientSet) add(client Target) {
	client = client.clientOnly()
	if *set == nil {
		*set = make(clientSet)
	}
	if len(*set) == maxInSet && !(*set)[client] {
		for other := range *set { // any will do
			delete(*set, other)
			break
		}
	}
	(*set)[client] = true
}
