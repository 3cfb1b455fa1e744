// Package roster says who writes to which partitions, and how. The status page shows that.
package roster

import (
	"maps"
	"sync"
	"time"

	"github.com/oncegate/oncegate/dedup"
)

// How is the way in which a client's batches pass.
type How uint32

const (
	_             How = iota
	ByProducerID      // with the client's own producer id
	ByBroker          // the same, but only the broker answers retries
	ByStamp           // with a producer id of Oncegate's
	ByKey             // by their idempotency keys
	InTransaction     // the broker protects them
	NotAnswered       // unprotected: acks=0
	StampIsOff        // unprotected: they have no producer id, and none is added
	NoneIsGiven       // the same, since the brokers give none to Oncegate
	OldProtocol       // unprotected: Produce v0 to v2
)

// Owner is a client as the status page names it.
type Owner struct{ Name, Host string }

// Line is what the status page tells apart where there is no window.
type Line struct {
	Owner
	Topic     uint32 // handle; 0 where nobody knows what the client writes
	Partition int32  // −1 there
	How       How
}

// Anywhere returns the line of a client whose batches Oncegate does not follow.
func Anywhere(by Owner, how How) Line { return Line{by, 0, -1, how} }

// Entry is what is known of a line.
type Entry struct {
	Stored, InFlight int       // the newest batches
	Used             time.Time // when the last one came; zero if it is not known
}

// MaxLines limits how many lines there are, and how many clients that have gone are known.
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

// View is who writes at one moment. Each connection adds itself.
type View struct {
	Lines     Lines
	Owners    map[int64]Owner // of the clients' own producer ids
	Connected map[Owner]bool
	InUse     map[int64]bool    // the producer ids of clients that are connected
	InFlight  map[dedup.Key]int // batches without an answer, by their windows
}

// Departed remembers how clients wrote that have gone: somebody who has tried a producer wants
// to see it afterwards. The zero value is ready for use.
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

// NoteProducer remembers whose producer id it was.
func (d *Departed) NoteProducer(id int64, of Owner) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.owners == nil || len(d.owners) >= MaxLines {
		d.owners = make(map[int64]Owner)
	}
	d.owners[id] = of
}

// Since returns a view of what is remembered. It forgets the lines that were last used before a time.
func (d *Departed) Since(then time.Time) *View {
	v := &View{make(Lines), make(map[int64]Owner), make(map[Owner]bool), make(map[int64]bool), make(map[dedup.Key]int)}
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.lines, func(_ Line, w Entry) bool { return w.Used.Before(then) })
	maps.Copy(v.Lines, d.lines)
	maps.Copy(v.Owners, d.owners)
	return v
}
