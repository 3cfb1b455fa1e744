// Package roster records which clients write to which partitions, and how. The status page shows that.
package roster

import (
	"maps"
	"sync"
	"time"

	"github.com/oncegate/oncegate/dedup"
)

// How says how Oncegate handles a client's batches.
type How uint32

const (
	_             How = iota
	ByProducerID      // with the client's own producer id
	ByBroker          // the same, but only the broker answers retries
	ByStamp           // with a producer id of Oncegate's
	ByID              // by the ids of their messages
	InTransaction     // the broker protects them
	NotAnswered       // unprotected: acks=0
	StampIsOff        // unprotected: they have no producer id, and none is added
	NoneIsGiven       // unprotected: they have no producer id, and the brokers give none to Oncegate
	OldProtocol       // unprotected: Produce v0 to v2
	Excepted          // unprotected: they have no producer id, and none is added on their topic
)

// Owner is a client as the status page names it.
type Owner struct{ Name, Host string }

// Line identifies a row of the status page, for a client that has no window in package dedup.
type Line struct {
	Owner
	Topic     uint32 // the topic's handle; 0 if Oncegate only forwards the client's batches
	Partition int32  // −1 in that case
	How       How
}

// Anywhere returns the line of a client whose batches Oncegate only forwards.
func Anywhere(by Owner, how How) Line { return Line{by, 0, -1, how} }

// Entry is what is known of a line.
type Entry struct {
	Stored, InFlight int       // the newest batches
	Used             time.Time // when the last batch arrived; zero if it is not known
}

// MaxLines limits the number of lines, and the number of disconnected clients that are remembered.
const MaxLines = 10_000

// Lines holds at most MaxLines entries.
type Lines map[Line]Entry

// Add adds w to what is known of a line.
func (all Lines) Add(at Line, w Entry) {
	was, known := all[at]
	if !known && len(all) >= MaxLines {
		return
	}
	w.Stored = min(w.Stored+was.Stored, dedup.MaxInFlight)
	w.InFlight += was.InFlight
	if was.Used.After(w.Used) {
		w.Used = was.Used
	}
	all[at] = w
}

// View is a snapshot of the clients that write. Each connection adds itself.
type View struct {
	Lines     Lines
	Owners    map[int64]Owner // of the clients' own producer ids
	Connected map[Owner]bool
	InUse     map[int64]bool    // the producer ids of clients that are connected
	InFlight  map[dedup.Key]int // batches without a response, by window
}

// Departed remembers how disconnected clients wrote. A user who has tried a producer wants to see it on
// the status page afterwards. The zero value is ready for use.
type Departed struct {
	mu     sync.Mutex
	lines  Lines
	owners map[int64]Owner
}

// Note remembers a line.
func (d *Departed) Note(at Line, w Entry) {
	w.InFlight = 0
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lines == nil || len(d.lines) >= MaxLines {
		d.lines = make(Lines)
	}
	d.lines.Add(at, w)
}

// NoteProducer remembers which client had a producer id.
func (d *Departed) NoteProducer(id int64, of Owner) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.owners == nil || len(d.owners) >= MaxLines {
		d.owners = make(map[int64]Owner)
	}
	d.owners[id] = of
}

// Since returns a view of what is remembered. It forgets the lines that were last used before then.
func (d *Departed) Since(then time.Time) *View {
	v := &View{
		Lines:     make(Lines),
		Owners:    make(map[int64]Owner),
		Connected: make(map[Owner]bool),
		InUse:     make(map[int64]bool),
		InFlight:  make(map[dedup.Key]int),
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.lines, func(_ Line, w Entry) bool { return w.Used.Before(then) })
	maps.Copy(v.Lines, d.lines)
	maps.Copy(v.Owners, d.owners)
	return v
}
