package simulate

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// message is a record that the application of a stream gives to its producer, once.
type message struct {
	of      *stream
	part    *streamPart
	place   int // in part.messages; also its sequence number
	key     string
	content string
	time    int64 // its timestamp; no other message with its key has the same
	made    time.Duration

	due       time.Duration    // it is not sent before
	endsBatch bool             // an idempotent producer's retry has the same records
	tries     []*streamRequest // that have carried it
	done      time.Duration    // when it was acknowledged or, with acks=0, stored; 0: not yet

	offsets   []int64      // of its copies in the log
	refusals  [][]*message // the batches with it that a fault made a broker refuse
	lent      int          // how many of its copies pay for the equal message after it; see shareCopies
	compacted bool         // the cleaner removed a copy after a fault, and before the success
}

// messageName tells the copies of a message from those of all others, even if they are equal.
type messageName struct {
	key  string
	time int64
}

func (m *message) String() string {
	return fmt.Sprintf("%s.%d.%d (%s)", m.of.name, m.part.index, m.place, m.content)
}

// hasID reports whether the message has an id that a rule reads.
func (m *message) hasID() bool {
	return m.of.w.plan.ids.place != nowhere && strings.Contains(m.content, "#")
}

// makeMessages decides what the application makes, and when. They don't depend on what happens in the
// run, so a twin has the same messages.
func (s *stream) makeMessages() {
	r := rand.New(rand.NewPCG(s.w.plan.seed, uint64(100+s.plan.id)))
	const begin = 20 * time.Millisecond // the proxy is ready by then
	if s.plan.replaysAt > 0 {
		s.replay()
		return
	}
	if s.plan.cold {
		for _, p := range s.parts {
			s.makeMessage(r, p, begin)
		}
		return
	}
	gap := time.Second / time.Duration(s.plan.rate)
	for at := begin; at < s.plan.lasts; at += time.Duration(r.Int64N(int64(2 * gap))) {
		p := pick(r, s.parts...)
		if r.IntN(100) >= s.plan.tombstones {
			s.makeMessage(r, p, at)
			continue
		}
		key := s.drawKey(r, p)
		s.add(p, key, "", s.plan.tombstoneIDs, at)
		if r.IntN(5) > 0 { // the row is written again at once
			s.add(p, key, fmt.Sprint("v", len(p.messages)), r.IntN(100) >= s.plan.withoutID, at)
			at += gap
		}
	}
}

// makeMessage adds a value for some key.
func (s *stream) makeMessage(r *rand.Rand, p *streamPart, at time.Duration) {
	s.add(p, s.drawKey(r, p), fmt.Sprint("v", len(p.messages)), r.IntN(100) >= s.plan.withoutID, at)
}

func (s *stream) drawKey(r *rand.Rand, p *streamPart) string {
	row := len(p.messages)
	if s.plan.keys > 0 {
		row = r.IntN(s.plan.keys)
	}
	return fmt.Sprintf("%s.%d.row%d", s.name, p.index, row)
}

func (s *stream) add(p *streamPart, key, value string, withID bool, at time.Duration) {
	m := &message{of: s, part: p, place: len(p.messages), key: key, content: key + "=" + value, made: at, due: at + s.plan.linger}
	if withID {
		m.content = fmt.Sprintf("%s.%d.%d#%s", s.name, p.index, m.place, m.content)
	}
	s.plant(m)
}

// plant gives a message its timestamp, and makes the application hand it to the producer in time.
func (s *stream) plant(m *message) {
	w, p := s.w, m.part
	m.time = w.started.Add(m.made).UnixMilli()
	if earlier := w.book.rows[m.key]; len(earlier) > 0 {
		m.time = max(m.time, earlier[len(earlier)-1].time+1)
	}
	p.messages = append(p.messages, m)
	w.book.enter(m)
	s.left++
	w.at(m.made, func() { p.queue = append(p.queue, m) })
	w.at(m.due+1, s.pump)
}
