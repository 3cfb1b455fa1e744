// Package deadletter keeps the messages that a rule skips, in the topic that the rule's option
// dead-letter= names. Without it, conflicts go to a topic of Oncegate's own (own_topic.go). An extra copy does no harm there. So they are written by a plain producer,
// and not by the writer that carries the batches of clients.
package deadletter

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Letter is a message that a rule has left out.
type Letter struct {
	identity.Record
	Topic     string // where its client sent it
	Partition int32
	Rule      string // its topics and its identity

	// The message with the same id that is stored instead. Its offset is −1 if it is not known yet.
	FirstPartition int32
	FirstOffset    int64
	IsFlagged      bool // the proxy knew that the stored message has other content

	movedFrom *Arrival // nil unless a purge has moved it
}

// addedHeaders are the headers that follow a message's own, in this order. They include the
// timestamp, because the dead-letter topic may replace it.
var addedHeaders = [...]string{
	"oncegate-left-out-topic",
	"oncegate-left-out-partition",
	"oncegate-left-out-timestamp",
	"oncegate-left-out-rule",
	"oncegate-left-out-first-partition",
	"oncegate-left-out-first-offset",
	"oncegate-left-out-differs",
}

// Headroom is an upper bound for the size of the added headers with usual names, in bytes.
const Headroom = 1024

// wrap returns the message for the dead-letter topic. It shares no memory with l.
func (l *Letter) wrap() identity.Record { return l.wrapWith(&addedHeaders) }

func (l *Letter) wrapWith(names *[len(addedHeaders)]string) identity.Record {
	r := identity.Record{Key: bytes.Clone(l.Key), Value: bytes.Clone(l.Value), Timestamp: l.Timestamp}
	r.Headers = make([]identity.Header, 0, len(l.Headers)+len(addedHeaders))
	for _, h := range l.Headers {
		r.Headers = append(r.Headers, identity.Header{Name: bytes.Clone(h.Name), Value: bytes.Clone(h.Value)})
	}
	values := [len(addedHeaders)]string{
		l.Topic,
		strconv.Itoa(int(l.Partition)),
		strconv.FormatInt(l.Timestamp, 10),
		l.Rule,
		strconv.Itoa(int(l.FirstPartition)),
		strconv.FormatInt(l.FirstOffset, 10),
		strconv.FormatBool(l.IsFlagged),
	}
	r.Headers = appendHeaders(r.Headers, names[:], values[:])
	return r
}

// isFlagged returns Letter.IsFlagged for a result of wrap.
func isFlagged(m Message) bool { return string(m.Headers[len(m.Headers)-1].Value) == "true" }

func appendHeaders(all []identity.Header, names, values []string) []identity.Header {
	for i, name := range names {
		all = append(all, identity.Header{Name: []byte(name), Value: []byte(values[i])})
	}
	return all
}

// cutHeaders cuts off the last headers, if they have these names.
func cutHeaders(all []identity.Header, names []string) (before, last []identity.Header, found bool) {
	n := len(all) - len(names)
	isNamed := func(h identity.Header, name string) bool { return string(h.Name) == name }
	if n < 0 || !slices.EqualFunc(all[n:], names, isNamed) {
		return all, nil, false
	}
	return all[:n:n], all[n:], true
}

// Unwrap reads a message of a dead-letter topic. ok is false if Oncegate has not written it. The letter refers to
// the message's bytes.
func Unwrap(r identity.Record) (l Letter, ok bool) {
	r, movedFrom := cutMove(r)
	l, ok = unwrapWith(r, &addedHeaders)
	l.movedFrom = movedFrom
	return l, ok
}

func unwrapWith(r identity.Record, names *[len(addedHeaders)]string) (l Letter, ok bool) {
	own, added, ok := cutHeaders(r.Headers, names[:])
	if !ok {
		return l, false
	}
	text := func(i int) string { return string(added[i].Value) }
	number := func(i, bits int) int64 {
		n, err := strconv.ParseInt(text(i), 10, bits)
		ok = ok && err == nil
		return n
	}
	l = Letter{
		Topic:          text(0),
		Partition:      int32(number(1, 32)),
		Record:         identity.Record{Key: r.Key, Value: r.Value, Headers: own, Timestamp: number(2, 64)},
		Rule:           text(3),
		FirstPartition: int32(number(4, 32)),
		FirstOffset:    number(5, 64),
		IsFlagged:      text(6) == "true",
	}
	return l, ok
}
