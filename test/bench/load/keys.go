package load

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync/atomic"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/raw"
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
