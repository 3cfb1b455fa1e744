// Package export writes a list of duplicates, as CSV or as JSON lines.
package export

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/fields"
	"github.com/oncegate/oncegate/internal/audit/scan"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Options say what is written.
type Options struct {
	Topic   string
	CSV     bool // otherwise JSON lines
	Content bool // with value and headers
	// The id is that of Identity, or else the header KeyHeader. With neither, there is none.
	Identity  *identity.Identity
	KeyHeader string
	Registry  *identity.Registry
}

// line is one duplicate. What is not known is null.
type line struct {
	Topic          string  `json:"topic"`
	By             string  `json:"by"`
	ID             *string `json:"id"`
	RecordKey      *string `json:"record_key"`
	Time           *string `json:"time"`
	Partition      int32   `json:"partition"`
	Offset         int64   `json:"offset"`
	FirstTime      *string `json:"first_time"`
	FirstPartition int32   `json:"first_partition"`
	FirstOffset    *int64  `json:"first_offset"`
	*content
}

type content struct {
	Value   *string  `json:"value"`
	Headers []header `json:"headers"`
}

type header struct {
	Name  string  `json:"name"`
	Value *string `json:"value"`
}

var checks = map[scan.FindingKind]string{scan.DuplicateBySequence: "sequence", scan.DuplicateByKey: "id", scan.DuplicateByContent: "content"}

// part is an identity of one part.
type part struct {
	*identity.Identity
	kind identity.Kind
}

// Writer writes duplicates. The caller must call Flush.
type Writer struct {
	o      Options
	out    *bufio.Writer
	reader identity.Reader
	parts  []part // of the id, without those that are the content
}

// NewWriter returns a writer. CSV begins with the names of its columns.
func NewWriter(out io.Writer, o Options) (*Writer, error) {
	w := &Writer{o: o, out: bufio.NewWriter(out)}
	if o.Identity != nil {
		for _, text := range o.Identity.Parts() {
			if err := w.addPart(text); err != nil {
				return nil, err
			}
		}
	}
	if o.CSV {
		w.out.WriteString(columns(o.Content)) // Flush returns an error
	}
	return w, nil
}

// addPart adds a part of the id, unless it is the content.
func (w *Writer) addPart(text string) error {
	if text == identity.KindTimestamp.String() { // no rule can have it alone
		w.parts = append(w.parts, part{kind: identity.KindTimestamp})
		return nil
	}
	id, err := identity.Parse(text)
	if err != nil {
		return err
	}
	for _, kind := range []identity.Kind{identity.KindHeader, identity.KindRecordKey, identity.KindJSON, identity.KindAvro, identity.KindProtobuf, identity.KindCloudEvents} {
		if id.Has(kind) {
			w.parts = append(w.parts, part{id, kind})
		}
	}
	return nil
}

// Write writes a duplicate. e is nil if the record is gone.
func (w *Writer) Write(ctx context.Context, d *scan.Duplicate, e *audit.Entry) (err error) {
	l := line{
		Topic:          w.o.Topic,
		By:             checks[d.Kind],
		Partition:      d.Place.Partition,
		Offset:         d.Place.Offset,
		FirstTime:      timeOf(d.FirstTime),
		FirstPartition: d.First.Partition,
	}
	if d.First.Offset >= 0 {
		l.FirstOffset = &d.First.Offset
	}
	if e == nil {
		e = &audit.Entry{Timestamp: -1}
	}
	l.RecordKey, l.Time = textOf(e.Key), timeOf(e.Timestamp)
	l.ID, err = w.idOf(ctx, e)
	if err != nil {
		return err
	}
	if w.o.Content {
		l.content = &content{Value: textOf(e.Value), Headers: []header{}}
		for _, h := range e.Headers {
			l.Headers = append(l.Headers, header{*textOf(append([]byte{}, h.Key...)), textOf(h.Value)})
		}
	}
	if w.o.CSV {
		return writeRow(w.out, &l)
	}
	return encode(w.out, l)
}

// Flush writes what is buffered.
func (w *Writer) Flush() error { return w.out.Flush() }

func encode(out io.Writer, v any) error {
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(v)
}

// idOf returns the parts of a record's id, joined by +. It never returns the record's content.
func (w *Writer) idOf(ctx context.Context, e *audit.Entry) (id *string, err error) {
	for _, h := range e.Headers {
		if w.o.KeyHeader != "" && h.Key == w.o.KeyHeader {
			id = textOf(h.Value) // the last one counts
		}
	}
	if len(w.parts) == 0 {
		return id, nil
	}
	record := e.Record()
	record.Timestamp = e.Timestamp
	return w.textOfParts(ctx, &record)
}

// textOfParts returns what a record holds in the writer's parts, joined by +. It returns nil if one is missing.
func (w *Writer) textOfParts(ctx context.Context, record *identity.Record) (*string, error) {
	w.reader.Reset()
	w.reader.Registry, w.reader.Topic = w.o.Registry, w.o.Topic
	var texts []string
	for _, part := range w.parts {
		if part.kind == identity.KindTimestamp {
			texts = append(texts, plain(timeOf(record.Timestamp)))
			continue
		}
		value, lack, err := w.reader.Read(ctx, part.Identity, record)
		if err != nil || lack.Why != identity.Found {
			return nil, err
		}
		for _, one := range fields.Values(part.kind, value) {
			texts = append(texts, *textOf(one))
		}
	}
	if len(texts) == 0 {
		return nil, nil
	}
	return new(strings.Join(texts, "+")), nil
}

// textOf returns bytes unchanged if they are text, and otherwise in Base64 after a prefix.
func textOf(b []byte) *string {
	const prefix = "base64:"
	if b == nil {
		return nil
	}
	text := string(b)
	isControl := func(c rune) bool { return unicode.IsControl(c) && !strings.ContainsRune("\t\r\n", c) }
	if !utf8.Valid(b) || strings.ContainsFunc(text, isControl) || strings.HasPrefix(text, prefix) {
		text = prefix + base64.StdEncoding.EncodeToString(b)
	}
	return &text
}

func timeOf(ms int64) *string {
	if ms < 0 {
		return nil
	}
	return new(time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z"))
}
