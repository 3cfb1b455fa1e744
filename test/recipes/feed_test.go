package recipes

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// change is one of Debezium's records about a row.
type change struct {
	op    string // r in a snapshot; c, u or d; empty for the tombstone behind a d
	id    int
	state string
	lsn   string
}

func (c change) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s %d %s", c.op, c.id, c.state))
}

// payload decodes what JsonConverter has written, with or without a schema.
func payload(t *testing.T, text []byte, into any) {
	t.Helper()
	if text == nil {
		return
	}
	var wrapped struct{ Payload json.RawMessage }
	if json.Unmarshal(text, &wrapped) == nil && wrapped.Payload != nil {
		text = wrapped.Payload
	}
	if err := json.Unmarshal(text, into); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
}

// decode reads a change from Debezium's envelope, its flat form, or a CloudEvent.
func decode(t *testing.T, r *kgo.Record) change {
	t.Helper()
	var key struct{ ID int }
	var v struct {
		Op, State string
		After     struct{ State string }
		Source    struct{ LSN json.Number }
	}
	var event struct {
		Op   string      `json:"iodebeziumop"`
		LSN  json.Number `json:"iodebeziumlsn"`
		Data json.RawMessage
	}
	payload(t, r.Key, &key)
	payload(t, r.Value, &event)
	if event.Op != "" {
		payload(t, event.Data, &v)
		return change{event.Op, key.ID, v.After.State, event.LSN.String()}
	}
	payload(t, r.Value, &v)
	if op := header(r, "__op"); op != "" {
		return change{op, key.ID, v.State, header(r, "__source_lsn")}
	}
	return change{v.Op, key.ID, v.After.State, v.Source.LSN.String()}
}

// feed is the topic of a table. It has one partition.
type feed struct {
	*topic
	decoded []change
}

func (f *feed) changes(t *testing.T) []change {
	t.Helper()
	for _, r := range f.read(t)[len(f.decoded):] {
		f.decoded = append(f.decoded, decode(t, r))
	}
	return f.decoded
}

// has reports whether some change has this state.
func (f *feed) has(t *testing.T, state string) bool {
	t.Helper()
	return slices.ContainsFunc(f.changes(t), func(c change) bool { return c.state == state })
}

// events returns the changes with one of the letters in ops, in the topic's order.
func (f *feed) events(t *testing.T, ops string) (all []string) {
	t.Helper()
	for _, c := range f.changes(t) {
		if strings.ContainsAny(c.op, ops) {
			all = append(all, c.String())
		}
	}
	return all
}

// replay returns the rows that a consumer has after it has applied the whole topic.
func (f *feed) replay(t *testing.T) []string {
	t.Helper()
	rows := make(map[int]string)
	for _, c := range f.changes(t) {
		if c.op == "d" || c.op == "" {
			delete(rows, c.id)
		} else {
			rows[c.id] = fmt.Sprint(c.id, " ", c.state)
		}
	}
	return slices.Collect(maps.Values(rows))
}

// sharesLSN reports whether two inserts in a row have one LSN.
func (f *feed) sharesLSN(t *testing.T) bool {
	t.Helper()
	var last change
	for _, c := range f.changes(t) {
		if c.op == "c" && last.op == "c" && c.lsn == last.lsn && c.lsn != "" {
			return true
		}
		last = c
	}
	return false
}
