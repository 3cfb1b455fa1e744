// Package leaderchange keeps the order of a client with acks=0 and keys when a leader moves.
//
// Kafka drops what still waits on the connection to the former leader. Oncegate stores it at the new
// one, which takes time. The client may write there meanwhile. So its newer batches for that partition
// wait until the old connection has ended. Namesakes wait, too, since nothing tells them apart.
package leaderchange

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/notices"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// Board lists the connections that have batches for partitions whose leader has moved. The zero value
// is empty.
type Board struct {
	mu      sync.Mutex
	leaving []*leaver
	size    atomic.Int32
}

// leaver is such a connection.
type leaver struct {
	places map[place]bool
	done   chan struct{}
	awaits *leaver // nil unless it waits itself
}

type place struct {
	client, topic string
	topicID       [16]byte
	partition     int32
}

// Seat belongs to one connection. Only the goroutine that reads its requests may use it, until it has ended.
type Seat struct {
	Board  *Board
	Client *step.Client
	mine   *leaver
}

func (s *Seat) placeOf(part *wire.ProducePartition) place {
	return place{s.Client.Digest(), string(part.Topic), part.TopicID, part.Index}
}

// Moved records that the connection's broker no longer leads a partition. The client has to find the
// new leader. So the connection ends, once the requests that have arrived are handled.
func (s *Seat) Moved(part *wire.ProducePartition) {
	s.Client.Conn.StopReading()
	b := s.Board
	b.mu.Lock()
	defer b.mu.Unlock()
	if s.mine == nil {
		s.mine = &leaver{places: make(map[place]bool), done: make(chan struct{})}
		b.leaving = append(b.leaving, s.mine)
		b.size.Add(1)
	}
	s.mine.places[s.placeOf(part)] = true
}

// HasMoved reports whether Moved was called for a partition.
func (s *Seat) HasMoved(part *wire.ProducePartition) bool {
	return s.mine != nil && s.mine.places[s.placeOf(part)]
}

// Stranded says that a batch can't be brought to its partition's new leader.
func (s *Seat) Stranded(part *wire.ProducePartition) {
	s.Client.Common.Stats.Clients.Failed(s.Client.Name(), wire.NotLeaderOrFollower)
	s.Client.NoticeOnce(notices.Notice{
		What:   "messages with acks=0 can be lost, since their leader has moved out of reach",
		Remedy: "set acks=all in the client; if it logs in itself, a user for Oncegate (UPSTREAM_SASL_MECHANISM) helps, too",
		Topic:  s.Client.Topics.Name(part.Topic, part.TopicID),
	})
}

// Leave lets those go on that wait for the connection.
func (s *Seat) Leave() {
	if s.mine == nil {
		return
	}
	b := s.Board
	b.mu.Lock()
	defer b.mu.Unlock()
	b.leaving = slices.DeleteFunc(b.leaving, func(l *leaver) bool { return l == s.mine })
	b.size.Add(-1)
	s.mine.awaits = nil
	close(s.mine.done)
	s.mine = nil
}

// Await waits until no other connection has older batches for some partitions, but no longer than
// GiveUp. It fails only if the connection has ended.
func (s *Seat) Await(parts []wire.ProducePartition) error {
	if s.Board.size.Load() == 0 {
		return nil
	}
	giveUp := time.After(s.Client.Common.GiveUp)
	for {
		older, inCircle := s.older(parts)
		if older == nil {
			return nil
		}
		if inCircle {
			s.Leave()
		}
		if s.Client.Conn.Wait(older.done, giveUp) != nil {
			s.older(nil)
			return s.Client.Ctx.Err()
		}
	}
}

// older returns a connection with older batches, nil if there is none. It records that this one waits for it,
// unless the two would wait for each other.
func (s *Seat) older(parts []wire.ProducePartition) (older *leaver, inCircle bool) {
	b := s.Board
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := 0; i < len(parts) && older == nil; i++ {
		at := s.placeOf(&parts[i])
		n := slices.IndexFunc(b.leaving, func(l *leaver) bool { return l.places[at] })
		if n >= 0 && (s.mine == nil || !s.mine.places[at]) {
			older = b.leaving[n]
		}
	}
	if s.mine == nil {
		return older, false
	}
	s.mine.awaits = nil
	for l := older; l != nil; l = l.awaits {
		if l == s.mine {
			return older, true
		}
	}
	s.mine.awaits = older
	return older, false
}
