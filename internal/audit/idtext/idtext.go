// Package idtext has ids as people read and type them: the values of an id's parts, joined by +.
package idtext

import (
	"bytes"
	"context"
	"encoding/base64"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/printable"
)

// Reader reads what records hold in some parts. It is not safe for concurrent use.
type Reader struct {
	topic    string
	registry *identity.Registry
	parts    []part
	reader   identity.Reader
	values   []string // of the last record; a field that is neither a string nor a plain number stays encoded
	readable []string // the same, all decoded
}

// part is an identity of one part.
type part struct {
	*identity.Identity
	kind identity.Kind
}

// NewReader returns a reader for the parts of an identity. It leaves out key and content, which are the whole message.
func NewReader(parts []string, topic string, registry *identity.Registry) (*Reader, error) {
	r := &Reader{topic: topic, registry: registry}
	for _, text := range parts {
		if text == identity.KindTimestamp.String() { // no rule can have it alone
			r.parts = append(r.parts, part{kind: identity.KindTimestamp})
			continue
		}
		id, err := identity.Of(text)
		if err != nil {
			return nil, err
		}
		if kind := id.Kinds()[0]; !kind.IsContent() {
			r.parts = append(r.parts, part{id, kind})
		}
	}
	return r, nil
}

// Names returns a name for each value of an id.
func (r *Reader) Names() (names []string) {
	for _, p := range r.parts {
		switch p.kind {
		case identity.KindTimestamp:
			names = append(names, p.kind.String())
		case identity.KindCloudEvents:
			names = append(names, "the event's source", "the event's id")
		default:
			names = append(names, p.String())
		}
	}
	return names
}

// Text returns a record's values, joined by +. It returns nil if one is missing. It is for the released fields of
// JSON, which have Oncegate's own encoding for some types. People get Readable.
func (r *Reader) Text(ctx context.Context, record *identity.Record) (*string, error) {
	values, err := r.read(ctx, record)
	if len(values) == 0 {
		return nil, err
	}
	return new(join(values, asText)), nil
}

// Readable is like Text, but has each type as its user writes it. A Set accepts both.
func (r *Reader) Readable(ctx context.Context, record *identity.Record) (*string, error) {
	values, err := r.read(ctx, record)
	if len(values) == 0 {
		return nil, err
	}
	return new(join(r.readable, asText)), nil
}

// read returns a record's values, or none if one is missing. The list is valid until the next call.
func (r *Reader) read(ctx context.Context, record *identity.Record) ([]string, error) {
	r.reader.Reset()
	r.reader.Registry, r.reader.Topic = r.registry, r.topic
	r.reader.KeepsUnset = true // a part is read alone, but may be one of several, or an amount
	r.values, r.readable = r.values[:0], r.readable[:0]
	for _, p := range r.parts {
		if p.kind == identity.KindTimestamp {
			text := ""
			if at := Time(record.Timestamp); at != nil {
				text = *at
			}
			r.values = append(r.values, text)
			r.readable = append(r.readable, text)
			continue
		}
		value, lack, err := r.reader.Read(ctx, p.Identity, record)
		if err != nil || lack.Why != identity.Found {
			return nil, err
		}
		for _, one := range fields.Values(p.kind, value) {
			text := string(one)
			r.values = append(r.values, text)
			if isEncoded := p.kind.IsField() && bytes.Equal(one, value[4:]); isEncoded {
				text = identity.ShowID(p.kind, value)
			}
			r.readable = append(r.readable, text)
		}
	}
	return r.values, nil
}

func join(values []string, spell func(string) string) string {
	text := spell(values[0])
	for _, value := range values[1:] {
		text += "+" + spell(value)
	}
	return text
}

const base64Prefix = "base64:"

func asBase64(value string) string {
	return base64Prefix + base64.StdEncoding.EncodeToString([]byte(value))
}

func isText(value string) bool {
	isControl := func(c rune) bool { return unicode.IsControl(c) && !strings.ContainsRune("\t\r\n", c) }
	return utf8.ValidString(value) && !strings.ContainsFunc(value, isControl)
}

func asText(value string) string {
	if !isText(value) || strings.HasPrefix(value, base64Prefix) {
		return asBase64(value)
	}
	return value
}

// Bytes returns bytes unchanged if they are text, and otherwise in Base64 after a prefix. Nil stays nil.
func Bytes(b []byte) *string {
	if b == nil {
		return nil
	}
	return new(asText(string(b)))
}

// Time returns a timestamp in UTC, or nil if it is none.
func Time(ms int64) *string {
	if ms < 0 {
		return nil
	}
	return new(time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z"))
}

const maxBytes = 1000

// LooksShortened reports whether Shortened may have cut a text.
func LooksShortened(text string) bool {
	return len(text) > maxBytes-utf8.UTFMax && strings.HasSuffix(text, "…")
}

// Shortened cuts off what follows the first 1,000 bytes of a text.
func Shortened(text *string) *string {
	if text == nil || len(*text) <= maxBytes {
		return text
	}
	return new(strings.ToValidUTF8((*text)[:maxBytes], "") + "…")
}

// Shown returns a text of a user for one line of a terminal.
func Shown(text *string) string {
	if text == nil {
		return "(none)"
	}
	return printable.Text(*Shortened(text))
}
