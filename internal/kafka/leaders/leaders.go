// Package leaders decides who leads a topic's partitions, when brokers disagree.
//
// A broker that has lost the controller goes on answering with its old metadata, and may name itself. Nothing in its answers
// shows that. But each election raises the partition's leader epoch (KIP-320). So the higher epoch is right, and after any one
// failure, one of two brokers knows it.
//
// The package is a pure core. upstream.Cluster asks the brokers.
package leaders

import (
	"slices"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
)

// Leader is the leader of a partition.
type Leader struct {
	ID    int32  // −1 if there is none
	Epoch int32  // −1 if the broker does not tell
	Addr  string // "" if no broker lists it; only Known.Decide sets it
}

// Topic is a topic with its leaders. Nobody changes them in place.
type Topic struct {
	ID      kafkaid.TopicID // zero before Kafka 2.8
	Leaders []Leader        // by partition; empty if the broker does not describe the topic
}

// AddrOf returns the address of a partition's leader, or "".
func (t Topic) AddrOf(partition int32) string {
	if partition < 0 || int(partition) >= len(t.Leaders) {
		return ""
	}
	return t.Leaders[partition].Addr
}

// after returns t with those leaders of an earlier view that have a higher epoch. A topic that is created again begins with new
// epochs, so another topic's don't count.
func (t Topic) after(earlier Topic) Topic {
	t.Leaders = slices.Clone(t.Leaders)
	if t.ID != earlier.ID {
		return t
	}
	for i, old := range earlier.Leaders {
		switch {
		case i >= len(t.Leaders): // a topic never loses a partition
			t.Leaders = append(t.Leaders, old)
		case 0 <= t.Leaders[i].Epoch && t.Leaders[i].Epoch < old.Epoch:
			t.Leaders[i] = old
		}
	}
	return t
}

// Question asks for the leaders of a topic.
type Question struct {
	Topic string
	ID    kafkaid.TopicID // which topic is meant, if brokers know several by that name; zero for any
	// NeedsWitness says that one broker's word is not enough: a leader has failed, or much depends on the answer.
	NeedsWitness bool
}

func (q Question) isAnsweredBy(a Answer) bool {
	return len(a.Leaders) > 0 && (q.ID == kafkaid.NoTopicID || q.ID == a.ID)
}

// Answer is what one broker says.
type Answer struct {
	Topic
	From    string           // the address that was asked
	Brokers map[int32]string // the addresses that it lists, by id
}

// Witnesses returns the addresses of which one should be asked next, sorted. It returns none if two brokers have answered, or
// the only one. A bootstrap address may lead to any broker, so only listed addresses count.
func Witnesses(answers []Answer) (unasked []string) {
	listed := answers[0].Brokers
	for _, addr := range listed {
		if !slices.ContainsFunc(answers, func(a Answer) bool { return a.From == addr }) {
			unasked = append(unasked, addr)
		}
	}
	if len(listed) == 1 || len(listed)-len(unasked) >= 2 {
		return nil
	}
	slices.Sort(unasked)
	return unasked
}

// Known is what is remembered of a topic. The zero value knows nothing.
type Known struct {
	Topic
	IsInDoubt bool // a leader has failed, or a broker has told an older one, and no witness was asked since
}

// Note takes what some broker has said.
func (k *Known) Note(t Topic) {
	if len(t.Leaders) == 0 {
		return
	}
	k.Topic = t.after(k.Topic)
	if !slices.Equal(k.Leaders, t.Leaders) {
		k.IsInDoubt = true
	}
}

// Trusts reports whether the first answer to a question needs no witness.
func (k Known) Trusts(q Question, first Answer) bool {
	k.Note(first.Topic)
	return !k.IsInDoubt && !q.NeedsWitness && q.isAnsweredBy(first)
}

// Decide returns the leaders that follow from some answers, and remembers them. It returns none if no answer has the topic.
// The caller must have asked for witnesses, unless it trusts the first answer. They need not have answered.
func (k *Known) Decide(q Question, answers []Answer) Topic {
	var newest Topic
	addrs := make(map[int32]string)
	for _, a := range slices.Backward(answers) { // where epochs don't decide, the first answer does
		if q.isAnsweredBy(a) {
			newest = a.after(newest)
		}
		for id, addr := range a.Brokers {
			addrs[id] = addr
		}
	}
	if len(newest.Leaders) == 0 {
		return Topic{}
	}
	// Witnesses overrule the memory. Epochs go back if a cluster is restored, and that must not block the topic for ever.
	if len(Witnesses(answers)) > 0 {
		newest = newest.after(k.Topic)
	}
	*k = Known{Topic: newest}
	found := Topic{ID: newest.ID}
	for _, l := range newest.Leaders {
		l.Addr = addrs[l.ID]
		found.Leaders = append(found.Leaders, l)
	}
	return found
}
