// Package identity parses the text that says what makes a record unique, such as
// json:order.id+header:source, and reads that id from one record.
//
// Two different ids must never give the same bytes: the second record would be left out. Where a
// format leaves room for doubt, two values count as different, or the record has no id. The bytes of an id must never
// change, since their digests are stored.
//
// The JSON scanner and the walk through Avro values are our own, for speed and for their limits. They are tested against
// full decoders.
package identity

import (
	"slices"
	"strings"
	"sync"
)

// Beyond these limits a record has no id.
const (
	// MaxValue is the maximum size of a value in which a field is looked for.
	MaxValue = 32 << 20
	// MaxField is the maximum size of a field that is part of an id.
	MaxField = 1 << 20
	// MaxDepth is how deep JSON and Avro may be nested, anywhere in the value.
	MaxDepth = 100
	// MaxFieldDepth is the same for a field that is part of an id. Each level of it is sorted.
	MaxFieldDepth = 16
	// MaxStrings is how often a path may continue inside a JSON string. Each time, the string is
	// copied.
	MaxStrings = 3
)

// Limits of an identity's text.
const (
	MaxParts = 16
	MaxSteps = 32 // in one path
)

// Identity says what makes a record unique. It never changes, and goroutines may share it.
type Identity struct {
	parts []part
	text  string
	json  []path // of the parts of this kind, in their order
	avro  []path
}

type part struct {
	kind   Kind
	text   string
	header string
	path   path
	index  int // in Identity.json or Identity.avro
}

// path leads from a value to one of its fields.
type path []step

type step struct {
	name   string
	number int // the name as an index or a field number, or −1 if it is neither
}

// String returns the canonical text. Parse gives the same identity for it.
func (id *Identity) String() string { return id.text }

// Parts returns the canonical text of each part.
func (id *Identity) Parts() []string {
	texts := make([]string, len(id.parts))
	for i := range id.parts {
		texts[i] = id.parts[i].text
	}
	return texts
}

// Simple reports whether the identity is header:NAME, key or content alone. These have digests of
// their own. by is then "header", "key" or "content".
func (id *Identity) Simple() (by, header string, ok bool) {
	if p := &id.parts[0]; len(id.parts) == 1 && p.kind <= KindContent {
		return p.kind.String(), p.header, true
	}
	return "", "", false
}

// Has reports whether a part is of one of these kinds.
func (id *Identity) Has(wanted ...Kind) bool {
	return slices.ContainsFunc(id.parts, func(p part) bool { return slices.Contains(wanted, p.kind) })
}

// Kinds returns the kind of each part.
func (id *Identity) Kinds() (all []Kind) {
	for _, p := range id.parts {
		all = append(all, p.kind)
	}
	return all
}

func (id *Identity) hasSource(sources ...source) bool {
	return slices.ContainsFunc(id.parts, func(p part) bool { return slices.Contains(sources, kinds[p.kind].source) })
}

// MayBeInContent reports whether a part may be read from the record key, or from within the value.
func (id *Identity) MayBeInContent() bool { return id.hasSource(inRecordKey, inField, inAttributes) }

// OnlyKeyOrContent reports whether all parts are record-key, key, content or timestamp. On a
// compacted topic, such an identity can mistake an update for a repeat. Even two updates may have
// the same timestamp.
func (id *Identity) OnlyKeyOrContent() bool { return !id.hasSource(inHeader, inField, inAttributes) }

// HasContent reports whether the record key and the whole value are part of the id. Then records
// with one id can't conflict.
func (id *Identity) HasContent() bool { return id.hasSource(inContent) }

// NeedsRegistry reports whether reading an id needs a Registry.
func (id *Identity) NeedsRegistry() bool { return len(id.avro) > 0 }

// ReadsHeader reports whether a part names this header.
func (id *Identity) ReadsHeader(name string) bool {
	for i := range id.parts {
		if p := &id.parts[i]; p.kind == KindHeader && p.header == name {
			return true
		}
	}
	return false
}

// Doubt returns a warning if the identity is valid, but probably not what was meant.
func (id *Identity) Doubt() string {
	if id.Has(KindTimestamp) && id.OnlyKeyOrContent() && !id.HasContent() {
		return id.text + " treats two messages with the same record key in the same millisecond as one; to store both, write timestamp+content"
	}
	for _, p := range id.parts {
		names := strings.FieldsFunc(p.header, func(c rune) bool { return c == '+' || c == ',' })
		if len(names) > 1 && slices.ContainsFunc(names[1:], isTimestamp) {
			others := slices.DeleteFunc(names[1:], isTimestamp)
			meant := strings.Join(slices.Concat(names[:1], others), "+header:")
			return p.text + " names one header with that whole name; for a header and the message's time, write timestamp+header:" + meant
		}
		if len(names) > 1 {
			return p.text + " names one header; for several, write header:" + strings.Join(names, "+header:")
		}
		if strings.ContainsAny(p.header, `*|\`) {
			return p.text + " names a header with exactly these characters; it is not a pattern"
		}
	}
	return ""
}

// KeyMeaning explains the part key to users, who often take it for the record key.
const KeyMeaning = "key compares the record key together with the whole value, so a repeat with another value is stored; for the record key alone, write record-key"

var parsed struct {
	sync.RWMutex
	all map[string]*Identity
}

// Of is like Parse, but remembers the result. It is for the texts of rules, which are few.
func Of(text string) (*Identity, error) {
	parsed.RLock()
	id := parsed.all[text]
	parsed.RUnlock()
	if id != nil {
		return id, nil
	}
	id, err := Parse(text)
	if err != nil {
		return nil, err
	}
	parsed.Lock()
	defer parsed.Unlock()
	if parsed.all == nil || len(parsed.all) >= 4096 {
		parsed.all = make(map[string]*Identity)
	}
	parsed.all[text] = id
	return id, nil
}
