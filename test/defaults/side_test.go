package defaults

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/wait"
)

// message is a content and its fate. The key decides the value, so equal messages have one message.
type message struct {
	content
	key       string
	size      int // of the value
	phase     int
	partition int32 // of the latest copy
}

// value returns text that can't be compressed by the libraries' default codecs.
func (m *message) value() string {
	noise := make([]byte, m.size*3/4)
	rand.NewChaCha8(sha256.Sum256([]byte(m.key))).Read(noise)
	return base64.StdEncoding.EncodeToString(noise)
}

// side is a producer with a topic of its own, and the books on it.
type side struct {
	topic     string
	bootstrap []string
	queue     chan *message // to the producer

	mu         sync.Mutex
	byKey      map[string]*message
	unique     []*message // those that are sent once, in order
	handed     int
	unanswered int
	lastError  error
	ended      error           // not nil once a program of this side has ended
	ends       map[int32]int64 // by partition: the offset behind the last record
	epochs     map[int32]int32 // by partition: the leader epoch of the last record
}

// mostQueued is more than any backlog.
const mostQueued = 1 << 16

func startSide(t *testing.T, l clients.Library, bootstrap []string, topic string) *side {
	t.Helper()
	s := &side{
		topic: topic, bootstrap: bootstrap, queue: make(chan *message, mostQueued),
		byKey: make(map[string]*message), ends: make(map[int32]int64), epochs: make(map[int32]int32),
	}
	producer, err := l.ProduceUntuned(t.Context(), bootstrap, topic, s.answered)
	must(t, err)
	s.watch(t, producer)
	go func() {
		for {
			select {
			case m := <-s.queue:
				producer.Send(m.key, m.value()) // if the program has ended, watch tells why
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

// hand gives the producer n messages. Every fourth is equal to others of its phase and size.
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
	equal := s.handed%4 == 0
	key := fmt.Sprint("order-", s.handed)
	if equal {
		key = fmt.Sprintf("click-%d-%d", phase, size)
	}
	m := s.message(key)
	if m.sent == 0 {
		m.phase, m.size = phase, size
	}
	if !equal {
		s.unique = append(s.unique, m)
	}
	m.sent++
	return m
}

// message returns the entry for a key; mu is held.
func (s *side) message(key string) *message {
	if s.byKey[key] == nil {
		s.byKey[key] = &message{key: key}
	}
	return s.byKey[key]
}

func (s *side) answered(key string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unanswered--
	if m := s.message(key); err == nil {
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
	if m := s.message(string(r.Key)); m.sent == 0 || m.value() == string(r.Value) {
		m.copies++
		m.partition = r.Partition
	}
}

// recovered reports whether the producer works in a phase, and has all answers of earlier phases.
// It works if ten or more messages in a row are acknowledged and stored, some in each partition.
// Then the log has also been read up to these messages.
func (s *side) recovered(phase, partitions int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.byKey {
		if m.phase < phase && m.successes+m.errors < m.sent {
			return false
		}
	}
	run, reached := 0, make(map[int32]bool)
	for _, m := range s.unique {
		if m.phase != phase || m.successes == 0 || m.copies == 0 {
			run = 0
			clear(reached)
			continue
		}
		run++
		reached[m.partition] = true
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
	for _, m := range s.byKey {
		if first <= m.phase && m.phase <= last {
			h, sent = h.plus(m.harm()), sent+m.sent
		}
	}
	return h, sent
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
