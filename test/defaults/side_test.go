package defaults

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// message is a content and its fate. The name decides key and value, so equal messages have one
// message. The name is the key, or for a row "KEY#VERSION".
type message struct {
	content
	name       string
	version    int // of a row, from 1; 0 for other messages
	size       int // of the value
	phase      int
	isEqual    bool        // it is sent several times
	partitions []int32     // of its copies
	waiting    []time.Time // when the producer got those that have no answer yet
}

// value returns text that can't be compressed by the libraries' default codecs. A row's value
// begins with "#VERSION:".
func (m *message) value() string {
	noise := make([]byte, m.size*3/4)
	rand.NewChaCha8(sha256.Sum256([]byte(m.name))).Read(noise)
	text := base64.StdEncoding.EncodeToString(noise)
	if m.version > 0 {
		return fmt.Sprintf("#%d:%s", m.version, text)
	}
	return text
}

// noteReached adds the partitions of the message's copies to a set.
func (m *message) noteReached(set map[int32]bool) {
	for _, p := range m.partitions {
		set[p] = true
	}
}

// fillerKey is the key of the records that a test itself appends. They are no messages.
const fillerKey = "filler"

// nameOf returns the name of a record's message.
func nameOf(r *kgo.Record) string {
	if version, _, isRow := strings.Cut(string(r.Value), ":"); isRow {
		return string(r.Key) + version
	}
	return string(r.Key)
}

// versions is how many values a row gets. It then stays as it is, so a wrong last value doesn't heal.
const versions = 5

// place is a key in one partition. kafka-go spreads a key over all partitions, and there is no order
// between those.
type place struct {
	key       string
	partition int32
}

// side is a producer with a topic of its own, and the books on it.
type side struct {
	topic     string
	bootstrap []string
	queue     chan *message // to the producer
	withRows  bool          // half of the messages are values of rows
	allDiffer bool          // a rule would skip equal messages

	mu         sync.Mutex
	byName     map[string]*message
	unique     []*message // those that are sent once, in order
	rows       map[place]*row
	waits      map[int][]time.Duration // by phase
	handed     int
	unanswered int
	lastError  error
	ended      error           // not nil once a program of this side has ended
	ends       map[int32]int64 // by partition: the offset behind the last record
	epochs     map[int32]int32 // by partition: the leader epoch of the last record
}

// maxQueued is more than any backlog.
const maxQueued = 1 << 16

func newSide(bootstrap []string, topic string, withRows bool) *side {
	return &side{
		topic: topic, bootstrap: bootstrap, queue: make(chan *message, maxQueued), withRows: withRows,
		byName: make(map[string]*message), rows: make(map[place]*row), waits: make(map[int][]time.Duration),
		ends: make(map[int32]int64), epochs: make(map[int32]int32),
	}
}

func startSide(t *testing.T, l clients.Library, bootstrap []string, topic string) *side {
	t.Helper()
	s := newSide(bootstrap, topic, *full)
	producer, err := l.ProduceUntuned(t.Context(), bootstrap, topic, s.answered)
	must(t, err)
	s.watch(t, producer)
	go func() {
		for {
			select {
			case m := <-s.queue:
				producer.Send(m.name, m.value()) // if the program has ended, watch tells why
			case <-t.Context().Done():
				return
			}
		}
	}()
	return s
}

// watch notes if a program ends before the test does.
func (s *side) watch(t *testing.T, program *clients.Untuned) {
	var watching sync.WaitGroup
	t.Cleanup(watching.Wait)
	watching.Go(func() {
		err := program.Wait()
		if t.Context().Err() == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.ended = fmt.Errorf("a program has ended: %v", err)
		}
	})
}

// hand gives the producer n messages. Every fourth is equal to others of its phase and size, unless allDiffer is set.
func (s *side) hand(phase, n, size int) {
	for range n {
		s.queue <- s.next(phase, size)
	}
}

func (s *side) next(phase, size int) *message {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handed++
	s.unanswered++
	equal := s.handed%4 == 0 && !s.allDiffer
	name, version := fmt.Sprint("order-", s.handed), 0
	switch {
	case equal:
		name = fmt.Sprintf("click-%d-%d", phase, size)
	case s.withRows && s.handed%2 == 1:
		// Two rows take turns. A row ends with its phase.
		turn := s.handed / 4
		version = 1 + turn%versions
		name = fmt.Sprintf("row-%d-%d-%d#%d", phase, turn/versions, s.handed%4, version)
	}
	m := s.message(name)
	if m.sent == 0 {
		m.phase, m.size, m.version, m.isEqual = phase, size, version, equal
	}
	m.waiting = append(m.waiting, time.Now())
	if !equal {
		s.unique = append(s.unique, m)
	}
	m.sent++
	return m
}

// message returns the entry for a name; mu is held.
func (s *side) message(name string) *message {
	if s.byName[name] == nil {
		s.byName[name] = &message{name: name}
	}
	return s.byName[name]
}

func (s *side) answered(name string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unanswered--
	m := s.message(name)
	if len(m.waiting) > 0 {
		s.waits[m.phase] = append(s.waits[m.phase], time.Since(m.waiting[0]))
		m.waiting = m.waiting[1:]
	}
	if err == nil {
		m.successes++
	} else {
		m.errors++
		s.lastError = err
	}
}

// stored counts a record of the log. One with another value is no copy of its message.
func (s *side) stored(r *kgo.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ends[r.Partition], s.epochs[r.Partition] = r.Offset+1, r.LeaderEpoch
	if string(r.Key) == fillerKey {
		return
	}
	m := s.message(nameOf(r))
	if m.sent > 0 && m.value() != string(r.Value) {
		return
	}
	m.copies++
	m.partitions = append(m.partitions, r.Partition)
	if m.version == 0 {
		return
	}
	at := place{string(r.Key), r.Partition}
	if s.rows[at] == nil {
		s.rows[at] = &row{phase: m.phase}
	}
	s.rows[at].log = append(s.rows[at].log, value{m.version, &m.content})
}

// recovered reports whether the producer works in a phase, and has all answers of earlier phases.
// It works if ten or more messages in a row are acknowledged and stored, some in each partition.
// Then the log has also been read up to these messages. kafka-go takes the partitions in turn, so
// one of them may get only the equal messages.
func (s *side) recovered(phase, partitions int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	withEqual := make(map[int32]bool)
	for _, m := range s.byName {
		if m.phase < phase && m.successes+m.errors < m.sent {
			return false
		}
		if m.phase == phase && m.isEqual {
			m.noteReached(withEqual)
		}
	}
	run, reached := 0, maps.Clone(withEqual)
	for _, m := range s.unique {
		if m.phase != phase || m.successes == 0 || m.copies == 0 {
			run, reached = 0, maps.Clone(withEqual)
			continue
		}
		run++
		m.noteReached(reached)
		if run >= 10 && len(reached) == partitions {
			return true
		}
	}
	return false
}

// count returns the harm of the phases from first to last, and the number of their messages.
func (s *side) count(first, last int) (h harm, sent int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.byName {
		if first <= m.phase && m.phase <= last {
			h, sent = h.plus(m.harm()), sent+m.sent
		}
	}
	for _, r := range s.rows {
		if first <= r.phase && r.phase <= last {
			h = h.plus(r.harm())
		}
	}
	return h, sent
}

// storedOf returns how many messages of a phase are stored.
func (s *side) storedOf(phase int) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.byName {
		if m.phase == phase {
			n += min(m.copies, m.sent)
		}
	}
	return n
}

// waited returns how long the messages of the phases from first to last have waited for their answers.
func (s *side) waited(first, last int) waits {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []time.Duration
	for phase := first; phase <= last; phase++ {
		all = append(all, s.waits[phase]...)
	}
	return waitsOf(all)
}

// leaderships returns a number that rises whenever a new leader has stored a record of this side.
func (s *side) leaderships() (sum int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, epoch := range s.epochs {
		sum += epoch
	}
	return sum
}

// state returns the number of messages without an answer, the latest error, and why a program has ended.
func (s *side) state() (unanswered int, lastError, ended error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unanswered, s.lastError, s.ended
}

// await returns nil as soon as yes reports true. It gives up at the deadline, or if a program ends.
func (s *side) await(deadline time.Time, yes func(*side) bool) error {
	reached := wait.For(time.Until(deadline), func() bool {
		_, _, ended := s.state()
		return ended != nil || yes(s)
	})
	unanswered, lastError, ended := s.state()
	if reached {
		return ended
	}
	return fmt.Errorf("the time is up; %d messages have no answer, and the last error was %v", unanswered, lastError)
}
