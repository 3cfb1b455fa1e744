package restore

import (
	"context"
	"hash/maphash"
	"slices"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Losses finds the letters whose originals Kafka has lost, as in an unclean election. Retention and compaction only leave gaps.
// But after a log has gone back, an original's offset lies beyond its end, or has another message.
//
// Ids are read under the letter's own rule, and without delivery headers. So a change of the settings does not look like a loss.
type Losses struct {
	topic    *audit.Topic
	registry *identity.Registry
	named    map[audit.Place][]namedOriginal
	hasAny   bool // of the letters so far
}

type namedOriginal struct {
	by      *identity.Identity
	id      uint64
	isOther bool // its place has another message
}

// NewLosses takes a topic that was opened after its letters. Call Expect for these, then See for the topic, and then Has.
func NewLosses(topic *audit.Topic, registry *identity.Registry) *Losses {
	return &Losses{topic: topic, registry: registry, named: make(map[audit.Place][]namedOriginal)}
}

// idOf returns a digest of a record's id, or 0 if it has none. isRead is false if that is not known.
func (all *Losses) idOf(ctx context.Context, by *identity.Identity, r *identity.Record) (id uint64, isRead bool) {
	reader := identity.Reader{Registry: all.registry, Topic: all.topic.Name, KeepsUnset: true}
	text, lack, err := reader.Read(ctx, by, r)
	if err != nil || lack.Why != identity.Found {
		return 0, err == nil && !lack.Why.IsOfRegistry()
	}
	return maphash.Bytes(seed, text), true
}

// originalOf returns what a letter says of its original. by is nil if that can't be looked for.
func (all *Losses) originalOf(ctx context.Context, l *Letter) (none namedOriginal) {
	by, err := identity.Of(identityOf(l.Rule))
	// Kafka may have replaced a timestamp.
	if l.FirstOffset < 0 || err != nil || by.Has(identity.KindTimestamp) || by.NeedsRegistry() && all.registry == nil {
		return none
	}
	id, _ := all.idOf(ctx, by, &l.Record)
	if id == 0 {
		return none
	}
	return namedOriginal{by: by, id: id}
}

func (o namedOriginal) isSame(other namedOriginal) bool {
	return o.id == other.id && o.by.String() == other.by.String()
}

func placeOfOriginal(l *Letter) audit.Place {
	return audit.Place{Partition: l.FirstPartition, Offset: l.FirstOffset}
}

// Expect registers a letter.
func (all *Losses) Expect(ctx context.Context, l *Letter) {
	if all.isBeyondEnd(l) {
		all.hasAny = true
		return
	}
	at := placeOfOriginal(l)
	if o := all.originalOf(ctx, l); o.by != nil && !slices.ContainsFunc(all.named[at], o.isSame) {
		all.named[at] = append(all.named[at], o)
	}
}

// See registers a batch of the topic. An original may be anywhere in its batch: of two Oncegates that fill a slot with the same
// ids, each may have another order.
func (all *Losses) See(ctx context.Context, b *audit.Batch) {
	inBatch := make(map[string]map[uint64]bool) // by identity
	for i := range b.Entries {
		named := all.named[b.Entries[i].Place()]
		for n, o := range named {
			if id, isRead := all.idOf(ctx, o.by, new(b.Entries[i].Record())); id == o.id || !isRead {
				continue
			}
			if inBatch[o.by.String()] == nil {
				inBatch[o.by.String()] = all.idsIn(ctx, o.by, b)
			}
			named[n].isOther = !inBatch[o.by.String()][o.id]
			all.hasAny = all.hasAny || named[n].isOther
		}
	}
}

func (all *Losses) idsIn(ctx context.Context, by *identity.Identity, b *audit.Batch) map[uint64]bool {
	ids := make(map[uint64]bool)
	for i := range b.Entries {
		id, _ := all.idOf(ctx, by, new(b.Entries[i].Record()))
		ids[id] = true
	}
	return ids
}

// Has reports whether Kafka has lost a letter's original.
func (all *Losses) Has(ctx context.Context, l *Letter) bool {
	isLost := func(o namedOriginal) bool { return o.isOther && o.isSame(all.originalOf(ctx, l)) }
	return all.isBeyondEnd(l) || slices.ContainsFunc(all.named[placeOfOriginal(l)], isLost)
}

func (all *Losses) isBeyondEnd(l *Letter) bool {
	logs := all.topic.Ranges
	return l.FirstPartition >= 0 && int(l.FirstPartition) < len(logs) && l.FirstOffset >= logs[l.FirstPartition].End
}
