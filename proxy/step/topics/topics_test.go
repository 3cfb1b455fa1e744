package topics

import (
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// Between two changes a topic has one handle. A handle in use belongs to one topic.
func TestTopicHandles(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		table := New()
		names, ids := rapid.SampledFrom([]string{"a", "b", "c"}), rapid.IntRange(1, 4)
		seen := make(map[string]uint32)
		at := table.Version()
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			name, id := names.Draw(t, "name"), [16]byte{byte(ids.Draw(t, "id"))}
			switch rapid.IntRange(0, 3).Draw(t, "what") {
			case 0:
				table.Learn(name, id)
			case 1:
				table.Missing([]byte(name))
			}
			if now := table.Version(); now != at {
				clear(seen)
				at = now
			}
			for key, h := range map[string]uint32{name: table.Handle([]byte(name), [16]byte{}), fmt.Sprint(id): table.Handle(nil, id)} {
				if was := seen[key]; was != 0 && was != h {
					t.Fatalf("%s had handle %d and has %d", key, was, h)
				}
				seen[key] = h
				if !table.InUse(h) {
					t.Fatalf("handle %d of %s is not in use", h, key)
				}
			}
		}
	})
}

// A client may invent as many topics as it likes. That must take no more than proportional
// time and limited memory.
func TestInventedTopics(t *testing.T) {
	table := New()
	started := time.Now()
	name := make([]byte, 2000)
	for i := range 1 << 16 {
		binary.BigEndian.PutUint32(name, uint32(i))
		table.Handle(name, [16]byte{})
	}
	if took := time.Since(started); took > 20*time.Second { // copying the maps for each took minutes
		t.Errorf("65,536 topics took %v", took)
	}
	if table.held > maxTableBytes || len(table.byName) > maxTableBytes/2000 || len(table.live) != len(table.byName) {
		t.Errorf("%d topics of %d bytes are held, %d handles", len(table.byName), table.held, len(table.live))
	}
}

// Invented topics must not cost real ones their handles, and with them their windows and receipts.
func TestInventedTopicsDisplaceNoRealOne(t *testing.T) {
	table := New()
	table.Learn("orders", [16]byte{1})
	handle := table.Known([]byte("orders"), [16]byte{})
	name := make([]byte, 249)
	for i := range 200_000 {
		binary.BigEndian.PutUint32(name, uint32(i))
		table.Handle(name, [16]byte{})
	}
	if table.Known([]byte("orders"), [16]byte{}) != handle || table.held > 2*maxInventedBytes {
		t.Errorf("the real topic is forgotten, or %d bytes are too many", table.held)
	}
}
