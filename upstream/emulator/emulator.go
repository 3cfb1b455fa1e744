// Package emulator makes brokers that check no sequences look like brokers that do. The rest of Oncegate
// does not see the difference. The core in dedup/emulate decides. Each connection to a broker has a
// standIn, which carries out the decisions.
package emulator

import (
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/emulate"
	"github.com/oncegate/oncegate/internal/kafka/records"
)

// Config holds the settings of an Emulator.
type Config struct {
	ClientID string // of its own requests
	// FailAmbiguous makes a batch fail if nobody can tell whether it is stored. Otherwise such a batch
	// is written again.
	FailAmbiguous bool
	Log           *zap.Logger
}

// Emulator holds what all connections know of producers and partitions.
type Emulator struct {
	cfg     Config
	started time.Time
	lastID  atomic.Int64 // the producer id that was given out last
	// The emulator knows all writes of a producer if forgotten < id <= lastID.
	forgotten atomic.Int64

	mu         sync.Mutex
	partitions map[place]*partition
	earlier    map[leftSlot]int64 // see Left
}

// place names a partition.
type place struct {
	topic string
	index int32
}

// partition holds the core of one partition. A request locks it by sending to turn, and keeps the lock
// from the decision on its batch until the broker's response.
type partition struct {
	users int // requests that name it; guarded by Emulator.mu
	turn  chan struct{}
	core  emulate.Partition
	open  bool  // the core knows the end of the log
	seen  int64 // when the core last learnt it
	swept int64 // when idle producers were last forgotten
}

// New returns an emulator that knows no producer.
func New(cfg Config) *Emulator {
	e := &Emulator{cfg: cfg, started: time.Now(), partitions: make(map[place]*partition), earlier: make(map[leftSlot]int64)}
	// Other processes give out ids for the same cluster. Numbers of 52 bits are exact in every
	// language.
	first := (1<<40 + rand.Int64N(1<<52-1<<41)) &^ 1
	e.lastID.Store(first)
	e.forgotten.Store(first)
	return e
}

// now returns the time since the start, in milliseconds.
func (e *Emulator) now() int64 { return time.Since(e.started).Milliseconds() }

// newID returns a producer id for a client. It is even.
func (e *Emulator) newID() int64 { return e.lastID.Add(2) }

// LeaseID returns a producer id for Oncegate's own stamps. It is odd, so a later process can tell it
// from a client's id.
func (e *Emulator) LeaseID() int64 { return e.newID() - 1 }

func isLeased(id int64) bool { return id%2 == 1 }

// IsNew reports whether the emulator knows everything that a producer has written.
func (e *Emulator) IsNew(id int64) bool { return id > e.forgotten.Load() && id <= e.lastID.Load() }

// partition returns what is known of a partition. The caller must call release.
func (e *Emulator) partition(at place) *partition {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.partitions[at]
	if p == nil {
		p = &partition{turn: make(chan struct{}, 1)}
		e.partitions[at] = p
	}
	p.users++
	return p
}

// release ends the use of the batches' partitions. It forgets those that no broker has confirmed:
// clients can name partitions that don't exist.
func (e *Emulator) release(batches []checked) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for i := range batches {
		p := batches[i].part
		p.users--
		if p.users == 0 && !p.open {
			delete(e.partitions, batches[i].at)
		}
	}
}

type leftSlot struct {
	producerID int64
	at         place
}

// Left records the timestamp of a batch that an earlier process may have stored. A search for the
// batch must start there, since the client's retry may have a later timestamp.
func (e *Emulator) Left(producerID int64, topic string, index int32, timestamp int64) {
	slot := leftSlot{producerID, place{topic, index}}
	e.mu.Lock()
	defer e.mu.Unlock()
	if old, ok := e.earlier[slot]; !ok || timestamp < old {
		e.earlier[slot] = timestamp
	}
}

// since returns the earliest timestamp that a stored copy of a batch may have.
func (e *Emulator) since(c *checked) time.Time {
	made := records.SearchTime(c.records)
	e.mu.Lock()
	defer e.mu.Unlock()
	if old, ok := e.earlier[leftSlot{c.batch.ProducerID, c.at}]; ok {
		made = min(made, old)
	}
	return time.UnixMilli(made)
}

// idleTime returns how long a partition with this number of producers remembers an idle producer. If the
// producer comes back later, the log is searched once, and any sequence is accepted.
// The time is shorter where there are many producers, so that short-lived ones can't fill the memory.
func idleTime(producers int) time.Duration {
	switch {
	case producers > 10_000:
		return time.Second
	case producers > 100:
		return 15 * time.Minute
	}
	return 24 * time.Hour // as Kafka's producer.id.expiration.ms
}

// sweep forgets idle producers of a partition, at most once a second. The caller holds the partition's lock.
func (e *Emulator) sweep(p *partition) {
	const second = 1000
	now := e.now()
	if now < p.swept+second {
		return
	}
	p.swept = now
	idle := idleTime(p.core.Len()).Milliseconds()
	highest := min(p.core.Sweep(now-idle), e.lastID.Load()) // an earlier process may have given out higher ids
	for {
		known := e.forgotten.Load()
		if highest <= known {
			return
		}
		if e.forgotten.CompareAndSwap(known, highest) {
			return
		}
	}
}

// emulated is a connection whose broker seems to check sequences. It is one end of a pipe; a
// standIn has the other end.
type emulated struct {
	net.Conn
	standIn *standIn
}

// closeTimeout is how long a standIn may take to finish after its connection was closed: the last
// request may need no response, and still has to reach the broker.
const closeTimeout = time.Second

func (c *emulated) Close() error {
	c.standIn.leave.Do(func() {
		c.standIn.broker.SetDeadline(time.Now().Add(closeTimeout))
		close(c.standIn.left)
	})
	return c.Conn.Close()
}

func (c *emulated) LocalAddr() net.Addr  { return c.standIn.broker.LocalAddr() }
func (c *emulated) RemoteAddr() net.Addr { return c.standIn.broker.RemoteAddr() }

// Read returns ECONNRESET if the broker has reset its connection. The pipe alone would return io.EOF.
func (c *emulated) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err == io.EOF && c.standIn.wasReset.Load() {
		err = syscall.ECONNRESET
	}
	return n, err
}

// Wrap returns a connection to the broker that goes through a new standIn.
func (e *Emulator) Wrap(broker net.Conn) net.Conn {
	near, far := net.Pipe()
	s := newStandIn(e, far, broker)
	go s.client.run()
	go s.listen()
	go s.serve()
	return &emulated{near, s}
}
