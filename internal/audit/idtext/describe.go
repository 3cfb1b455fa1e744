package idtext

import (
	"context"
	"encoding/binary"
	"strconv"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/printable"
)

// This file has texts that people read, but don't type.

// Describe returns what a record holds in the reader's only part, such as an amount, for one line of a terminal.
func (r *Reader) Describe(ctx context.Context, record *identity.Record) (string, error) {
	values, err := r.read(ctx, record)
	if len(values) == 0 {
		return Shown(nil), err
	}
	if p := r.parts[0]; p.kind.IsField() {
		id, _, err := r.reader.Read(ctx, p.Identity, record)
		if id == nil {
			return Shown(nil), err
		}
		values = []string{identity.Show(p.kind, id)}
	}
	return spellingOf(values, asText).String(), nil
}

// DescribeBytes is like Describe for a record key.
func DescribeBytes(b []byte) string {
	if b == nil {
		return Shown(nil)
	}
	return spellingOf([]string{string(b)}, asText).String()
}

// Spelling is an id as a message has it.
type Spelling struct {
	ID      string `json:"id"`                 // as --id takes it
	ReadsAs string `json:"reads_as,omitempty"` // what its Base64 stands for, if that can be said
}

func spellingOf(values []string, spell func(string) string) Spelling {
	s := Spelling{ID: *Shortened(new(join(values, spell)))}
	if reading := *Shortened(new(join(values, asRead))); reading != s.ID {
		s.ReadsAs = reading
	}
	return s
}

// String returns the id for one line of a terminal.
func (s Spelling) String() string {
	if s.ReadsAs == "" {
		return printable.Text(s.ID)
	}
	return printable.Text(s.ID + " (bytes that read as " + s.ReadsAs + ")")
}

// asRead writes bytes that are not text as a UUID, or as the number for which Kafka's serializers write them.
func asRead(value string) string {
	switch {
	case isText(value):
		return value
	case len(value) == 4:
		return strconv.Itoa(int(int32(binary.BigEndian.Uint32([]byte(value)))))
	case len(value) == 8:
		return strconv.FormatInt(int64(binary.BigEndian.Uint64([]byte(value))), 10)
	}
	return asUUID(value)
}

// DescribeKind returns the name and the value of each header that names a record's kind.
func DescribeKind(r *identity.Record) (texts []string) {
	for _, h := range r.Headers {
		if identity.NamesKind(h.Name) {
			texts = append(texts, "header:"+printable.Text(string(h.Name))+" "+DescribeBytes(h.Value))
		}
	}
	return texts
}
