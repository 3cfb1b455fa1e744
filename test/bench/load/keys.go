package load

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/raw"
)

// someKey is as long as a UUID. A number replaces its first 8 bytes.
const someKey = "........-0000-4000-8000-000000000000"

// usedKeys counts the keys of all loads, so that none comes twice.
var usedKeys atomic.Uint64

// UsedKeys returns how many keys all loads have sent so far.
func UsedKeys() uint64 { return usedKeys.Load() }

// newKeyedTemplate makes a request with one batch. Each record has a value of 100 bytes, and a
// key in the header "id".
func newKeyedTemplate(topic string, partition, records int, pid int64) (*template, error) {
	t, err := templateOf(raw.Batch{Topic: topic, Partition: int32(partition), PID: pid, Values: slices.Repeat([][]byte{make([]byte, 100)}, records), ID: someKey}, 1)
	for at := 0; err == nil && len(t.keys) < records; at += len(someKey) {
		at += bytes.Index(t.frame[at:], []byte(someKey))
		t.keys = append(t.keys, at)
	}
	return t, err
}

// renewKeys gives each record a new key, if the records have keys.
func (t *template) renewKeys() {
	if t.keys == nil {
		return
	}
	last := usedKeys.Add(uint64(len(t.keys)))
	for i, at := range t.keys {
		if t.textKeys {
			putText(t.frame[at:], last-uint64(i))
		} else {
			binary.BigEndian.PutUint64(t.frame[at:], last-uint64(i))
		}
	}
	wire.SealBatch(t.frame[t.batches[0].at:][:t.size])
}

// Send sends so many batches with new keys, one after the other, without a producer id. It
// returns the median time that an answer took.
func Send(l Load, batches int) (time.Duration, error) {
	l.Connections, l.Plain = 1, true
	producers, err := l.connect()
	defer Held(producers).Close()
	if err != nil {
		return 0, err
	}
	p := producers[0]
	var took []time.Duration
	p.conn.SetDeadline(time.Now().Add(10 * time.Minute))
	in := &frames{conn: p.conn, buf: make([]byte, 4<<10)}
	for n := range int32(batches) {
		p.prepare(n, int64(n))
		began := time.Now()
		if _, err := p.conn.Write(p.template.frame); err != nil {
			return 0, err
		}
		frame, err := in.next()
		if err == nil {
			err = p.check(flight{correlation: n, batch: int64(n)}, frame)
		}
		if err != nil {
			return 0, err
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	return took[batches/2], nil
}
