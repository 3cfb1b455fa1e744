package identity

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// MaxCandidates limits what Candidates returns.
const MaxCandidates = 256

const (
	candidateName  = 1 << 10  // bytes
	MaxListedValue = MaxField // the size of a record's value, above which List leaves out its fields
)

// Limits say how much of a record is listed.
type Limits struct {
	Candidates int
	Depth      int // names in a path
	Items      int // of an array
	Bytes      int // of a field
}

// ForIDs are the limits of Candidates. An id is short, and near the top.
var ForIDs = Limits{Candidates: MaxCandidates, Depth: 6, Items: 2, Bytes: 1 << 10}

// Omission is a field of a value that the candidates don't cover.
type Omission struct {
	Part      string // "" for the whole value
	IsEmpty   bool   // it is null or empty
	IsPartial bool   // it has further fields or items than those that are listed
}

// Candidate is a part that gives a record an id.
type Candidate struct {
	Part string // its canonical text
	Kind Kind
	// Value is what Read returns for the part alone. It is for comparing, not for showing.
	Value []byte
	// IsUnset says that Value is an id only together with another part; see Unset.
	IsUnset bool
}

// Candidates returns the parts that give a record an id: cloudevents, record-key, headers, and the
// fields of its value that hold no others. Fields near the top come first. Avro needs the Reader to
// have a Registry. An error is temporary, as in Read; the candidates then lack the value's fields.
func (r *Reader) Candidates(ctx context.Context, rec *Record) ([]Candidate, error) {
	all, _, err := r.List(ctx, rec, ForIDs)
	return all, err
}

// List is Candidates with other limits. It also says which fields it has left out.
func (r *Reader) List(ctx context.Context, rec *Record, limits Limits) ([]Candidate, []Omission, error) {
	l := lister{Reader: r, limits: limits}
	l.try(KindCloudEvents, "", func() Why { return r.cloudEvent(rec) })
	l.try(KindRecordKey, "", func() Why {
		r.out = append(r.out, rec.Key...)
		return present(rec.Key)
	})
	for _, h := range rec.Headers[:min(len(rec.Headers), MaxCandidates/4)] {
		if name := string(h.Name); canName(name) && !slices.ContainsFunc(l.all, func(c Candidate) bool { return c.Part == "header:"+name }) {
			l.try(KindHeader, ":"+name, func() Why {
				value, why := rec.header(name)
				r.out = append(r.out, value...)
				return why
			})
		}
	}
	if len(rec.Value) == 0 {
		return l.all, nil, nil
	}
	if len(rec.Value) > MaxListedValue {
		return l.all, []Omission{{IsPartial: true}}, nil
	}
	if r.json.scan(rec.Value, []path{nil}) == Found {
		list(&l, KindJSON, jsonNode{text: r.json.found[0]}, l.jsonChildren, l.jsonLeaf)
		return l.all, l.omitted, nil
	}
	if r.Registry != nil {
		why, err := r.awaitScanAvro(ctx, rec, []path{nil})
		if err != nil {
			return l.all, []Omission{{IsPartial: true}}, err
		}
		if why == Found {
			list(&l, KindAvro, r.avro.found[0], l.avroChildren, r.avroWhole)
			return l.all, l.omitted, nil
		}
	}
	if message, ok := protobufMessage(rec); ok && isMessage(message) {
		list(&l, KindProtobuf, []protobufField{{kind: protowire.BytesType, bytes: message}}, protobufChildren, l.protobufLeaf)
	}
	return l.all, l.omitted, nil
}

// canName reports whether a rule can name a header.
func canName(name string) bool {
	id, err := parse("header:" + name)
	return err == nil && len(id.parts) == 1 && utf8.ValidString(name) &&
		!strings.ContainsFunc(name, func(c rune) bool { return c == ';' || !unicode.IsPrint(c) })
}

type lister struct {
	*Reader
	limits  Limits
	all     []Candidate
	omitted []Omission
}

// try adds a candidate if read appends an id. Otherwise it returns why there is none.
func (l *lister) try(kind Kind, rest string, read func() Why) Why {
	l.out = l.out[:0]
	start := l.open()
	if why := read(); why != Found {
		return why
	}
	if len(l.out) > l.limits.Bytes {
		return TooLarge
	}
	l.close(start)
	l.all = append(l.all, Candidate{kind.String() + rest, kind, bytes.Clone(l.out), unsetPart(kind, l.out[start:]) != Found})
	return Found
}

// child is a field of a value of type V. One without a name stands for the further items of an array.
type child[V any] struct {
	name  string
	value V
}

// list adds the fields of a value, level by level. children also says whether the value may be an id.
func list[V any](l *lister, kind Kind, root V, children func(V) (all []child[V], isLeaf bool), read func(V) Why) {
	type node struct {
		path  path
		value V
	}
	queue := []node{{value: root}}
	for i := 0; i < len(queue); i++ {
		n := queue[i]
		if len(l.all) >= l.limits.Candidates {
			l.omit(kind, n.path, Omission{IsPartial: true})
			continue
		}
		all, isLeaf := children(n.value)
		why := Empty
		if isLeaf && i > 0 {
			why = l.try(kind, ":"+n.path.String(), func() Why { return read(n.value) })
		}
		if why != Found && len(all) == 0 && i > 0 {
			l.omit(kind, n.path, Omission{IsEmpty: why == Empty})
		}
		queued := len(queue)
		count := make(map[string]int, len(all))
		for _, c := range all {
			count[c.name]++
		}
		for _, c := range all {
			canBeNamed := count[c.name] == 1 && c.name != "" && len(c.name) <= candidateName && utf8.ValidString(c.name)
			if canBeNamed && len(n.path) < l.limits.Depth && len(queue) < 4*l.limits.Candidates {
				queue = append(queue, node{append(slices.Clip(n.path), step{name: c.name}), c.value})
			}
		}
		if len(queue)-queued < len(all) {
			l.omit(kind, n.path, Omission{IsPartial: true})
		}
	}
}

func (l *lister) omit(kind Kind, at path, o Omission) {
	if len(at) > 0 {
		o.Part = kind.String() + ":" + at.String()
	}
	l.omitted = append(l.omitted, o)
}

// jsonNode is a valid value, with the number of levels and strings that enclose it.
type jsonNode struct {
	text           []byte
	depth, strings int
}

// jsonChildren returns the fields of a value. It treats a string that holds an object as that
// object.
func (l *lister) jsonChildren(n jsonNode) (all []child[jsonNode], isLeaf bool) {
	if object := objectIn(n); object != nil {
		n.text = object
		n.strings++
	}
	b := n.text
	if b[0] != '{' && b[0] != '[' {
		return nil, true
	}
	s := jsonScanner{b: b}
	for i := skipSpace(b, 1); i < len(b)-1; {
		if b[0] == '[' && len(all) == l.limits.Items {
			return append(all, child[jsonNode]{}), false
		}
		name := strconv.Itoa(len(all))
		if b[0] == '{' {
			end := skipString(b, i)
			name = string(appendUnquoted(nil, b[i+1:end-1]))
			i = skipSeparator(b, end)
		}
		end := s.value(i, 0, 0)
		all = append(all, child[jsonNode]{name, jsonNode{b[i:end], n.depth + 1, n.strings}})
		i = skipSeparator(b, end)
	}
	return all, false
}

// objectIn returns the object that a string holds as text, or nil.
func objectIn(n jsonNode) []byte {
	if n.text[0] != '"' || n.strings == MaxStrings {
		return nil
	}
	text, ok := appendInner(nil, n.text[1:len(n.text)-1])
	start := skipSpace(text, 0)
	if !ok || !is(text, start, '{') {
		return nil
	}
	s := jsonScanner{b: text}
	end := s.value(start, n.depth, 0)
	if end < 0 || skipSpace(text, end) < len(text) {
		return nil
	}
	return text[start:end]
}

func (l *lister) jsonLeaf(n jsonNode) Why {
	if isEmptyJSON(n.text) {
		return Empty
	}
	if l.jsonValue(n.text, 0, 0) == notFinite {
		return NotFinite
	}
	return Found
}

func (l *lister) avroChildren(v avroValue) (all []child[avroValue], isLeaf bool) {
	w, t := &l.avro, v.of
	w.start(v.b)
	if t.kind == avroUnion {
		t = t.branches[w.index(len(t.branches))]
	}
	add := func(name string, of *avroType) {
		before := w.b
		w.walk(of, 0, 0)
		if t.kind == avroArray && len(all) == l.limits.Items {
			name = ""
		}
		if w.why == Found && (t.kind != avroArray || len(all) <= l.limits.Items) {
			all = append(all, child[avroValue]{name, avroValue{of, before[:len(before)-len(w.b)]}})
		}
	}
	switch t.kind {
	case avroRecord:
		for _, f := range t.fields {
			add(f.name, f.of)
		}
	case avroMap:
		w.each(func(int) { add(string(w.bytes()), t.item) })
	case avroArray:
		w.each(func(int) { add(strconv.Itoa(len(all)), t.item) })
	default:
		return nil, true
	}
	return all, false
}

// protobufChildren takes all values of one field. Bytes that can be read as a message may be one, or a
// string, so they are listed both ways. Text that can be printed is only a string.
func protobufChildren(values []protobufField) (all []child[[]protobufField], isLeaf bool) {
	at := make(map[int]int)
	for _, v := range values {
		if !isMessage(v.bytes) || utf8.Valid(v.bytes) && !bytes.ContainsFunc(v.bytes, unicode.IsControl) {
			return nil, true
		}
		for rest := v.bytes; len(rest) > 0; {
			var f protobufField
			f, rest, _ = nextField(rest)
			i, known := at[int(f.number)]
			if !known {
				i = len(all)
				at[int(f.number)] = i
				all = append(all, child[[]protobufField]{name: strconv.Itoa(int(f.number))})
			}
			all[i].value = append(all[i].value, f)
		}
	}
	return all, true
}

func (l *lister) protobufLeaf(values []protobufField) (why Why) {
	for i := range values {
		why = l.protobufValue(&values[i])
	}
	return why
}

func isMessage(b []byte) bool {
	ok := len(b) > 0
	for ok && len(b) > 0 {
		_, b, ok = nextField(b)
	}
	return ok
}
