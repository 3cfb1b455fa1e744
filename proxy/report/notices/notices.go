// Package notices reports that protection is off, or weaker than the user has asked for. It logs each
// notice once, and keeps it for the status page.
package notices

import (
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// Notice is one thing that a user should know. Equal notices are logged once.
type Notice struct {
	Kind *notice.Kind
	// Remedy replaces the kind's, if what to do depends on the case.
	Remedy string
	// Topic and Client say whom it concerns. If one is set, the notice is logged once for each value.
	Topic, Client string
	// Detail is a further name, such as a header's. The notice is logged once for each value, too.
	Detail string
}

// Advice returns what the user should do.
func (n *Notice) Advice() string { return n.Kind.Advice(n.Remedy) }

// Concern returns the notice's text, and whom it concerns.
func (n *Notice) Concern() counts.Concern {
	return counts.Concern{What: n.Kind.Text, Client: n.Client, Topic: n.Topic}
}

// Said is a notice that was logged.
type Said struct {
	Notice
	At time.Time
	// More reports whether notices of this kind were dropped after this one.
	More bool
}

// These limit a board's memory. Clients choose the names in notices, so each kind of notice has a
// separate limit. One kind can't crowd out another.
const (
	maxPerKind    = 100
	maxNameLength = 256 // bytes; longer than the name of any topic
)

// Board remembers the notices that were logged. The zero value is ready for use.
type Board struct {
	// Unlisted records the clients and topics of notices that the board has no room for. It may be nil.
	Unlisted *counts.Unlisted
	// Sightings records when each notice was last given. It may be nil.
	Sightings *counts.Sightings

	mu    sync.RWMutex
	known map[Notice]*counts.Sighting
	kinds map[*notice.Kind]kind
	said  []Said // oldest first
}

type kind struct {
	count int
	last  int // index in said
}

// Say logs a notice, unless it was logged before. In that case it allocates nothing.
func (b *Board) Say(log *zap.Logger, n Notice) {
	n.Topic, n.Client, n.Detail = cut(n.Topic), cut(n.Client), cut(n.Detail)
	b.mu.RLock()
	skip := b.skips(&n)
	k, seen := b.kinds[n.Kind], b.known[n]
	if seen == nil && k.count == maxPerKind { // the last one stands for those that have no room
		seen = b.known[b.said[k.last].Notice]
	}
	b.mu.RUnlock()
	if seen != nil {
		seen.See(time.Now())
	}
	if k.count == maxPerKind && b.Unlisted != nil {
		b.Unlisted.Add(n.Concern())
	}
	if skip {
		return
	}
	// From here on only copies are used, so that the caller's strings may stay on its stack. The compiler can't tell
	// the fields of n apart, so that goes for the pointer, too.
	clone := Notice{
		Kind:   notice.All()[n.Kind.Index()],
		Remedy: strings.Clone(n.Remedy),
		Topic:  strings.Clone(n.Topic),
		Client: strings.Clone(n.Client),
		Detail: strings.Clone(n.Detail),
	}
	added, full := b.add(clone)
	if added || full {
		write(log, clone, full)
	}
}

func cut(name string) string { return name[:min(len(name), maxNameLength)] }

// skips reports whether n must not be logged: it is known, or the board is full. The caller holds mu.
func (b *Board) skips(n *Notice) bool {
	if _, known := b.known[*n]; known {
		return true
	}
	k, known := b.kinds[n.Kind]
	return known && b.said[k.last].More
}

// add remembers n. full is true for the first notice of a kind that has no room.
func (b *Board) add(n Notice) (added, full bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.skips(&n) {
		return false, false
	}
	if b.known == nil {
		b.known, b.kinds = make(map[Notice]*counts.Sighting), make(map[*notice.Kind]kind)
	}
	k := b.kinds[n.Kind]
	if k.count == maxPerKind {
		b.said[k.last].More = true
		return false, true
	}
	seen := new(counts.Sighting)
	if b.Sightings != nil {
		seen = b.Sightings.Of(n.Concern())
	}
	seen.See(time.Now())
	b.known[n] = seen
	b.kinds[n.Kind] = kind{count: k.count + 1, last: len(b.said)}
	b.said = append(b.said, Said{Notice: n, At: time.Now()})
	return true, false
}

// write logs n. It omits the client, since a session's logger already names it. last marks the last
// notice of its kind that is logged.
func write(log *zap.Logger, n Notice, last bool) {
	var fields []zap.Field
	if n.Topic != "" {
		fields = append(fields, zap.String("topic", n.Topic))
	}
	if n.Detail != "" {
		fields = append(fields, zap.String("detail", n.Detail))
	}
	fields = append(fields, zap.String("remedy", n.Advice()))
	if last {
		fields = append(fields, zap.Bool("further_ones_not_logged", true))
	}
	n.Kind.LogShown(log, "", fields...)
}

// All returns the notices that were logged, oldest first.
func (b *Board) All() []Said {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return slices.Clone(b.said)
}
