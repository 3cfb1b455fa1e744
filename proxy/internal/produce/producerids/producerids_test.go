package producerids_test

import (
	"testing"

	"github.com/oncegate/oncegate/proxy/internal/produce/producerids"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	. "github.com/oncegate/oncegate/proxy/internal/produce/steptest"
)

// connect returns a connection that has read a request, and has a producer id for it.
func connect(t *testing.T, w *World) *Conn {
	t.Helper()
	c := w.Connect()
	c.Read(Plain("a"))
	c.IDs.HandlesAt = c.Client.Topics.Version()
	Expect(t, "error", c.IDs.Ensure(), nil)
	return c
}

// reserve gets a slot for a batch of one record.
func reserve(t *testing.T, c *Conn, partition int32) *step.Stamp {
	t.Helper()
	st := new(step.Stamp)
	st.Place.Topic = c.Client.Topics.Known([]byte(Topic), [16]byte{})
	st.Place.Partition = partition
	Expect(t, "error", c.IDs.ReserveSlot(st, nil), nil)
	st.Reservation.Records = 1
	return st
}

func TestProducerIDHasOneBatchInFlightForEachPartition(t *testing.T) {
	c := connect(t, NewWorld(t))
	Expect(t, "partition 0", reserve(t, c, 0).Slot.ProducerID, 100)
	Expect(t, "partition 1", reserve(t, c, 1).Slot.ProducerID, 100)
	Expect(t, "partition 0 again", reserve(t, c, 0).Slot.ProducerID, 101)
}

func TestBatchBeyondTheLimitWaitsForAResponse(t *testing.T) {
	c := connect(t, NewWorld(t))
	first := reserve(t, c, 0)
	for range producerids.MaxInFlight - 1 {
		reserve(t, c, 0)
	}
	c.Meanwhile = func() {
		first.Reservation.Free(true)
		c.IDs.NoteResponse()
	}
	want := first.Slot
	want.First++
	Expect(t, "slot", reserve(t, c, 0).Slot, want)
}

func TestNextConnectionContinuesWithTheSameProducerID(t *testing.T) {
	w := NewWorld(t)
	c := connect(t, w)
	first := reserve(t, c, 0)
	first.Reservation.Free(true)
	c.IDs.Close()
	want := first.Slot
	want.First++
	Expect(t, "slot", reserve(t, connect(t, w), 0).Slot, want)
}

func TestRetiredProducerIDIsReplaced(t *testing.T) {
	c := connect(t, NewWorld(t))
	reserve(t, c, 0).Reservation.RetireProducerID()
	Expect(t, "error", c.IDs.Ensure(), nil) // for the next request
	Expect(t, "producer id", reserve(t, c, 1).Slot.ProducerID, 101)
	Expect(t, "producers", len(c.IDs.All()), 1)
}
