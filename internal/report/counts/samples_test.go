package counts

import (
	"testing"
	"testing/synctest"
	"time"
)

// A flood must hide neither the few that follow it, nor those of another topic.
func TestSamplesOfAFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Samples
		s.Listen()
		copied := 0
		offer := func(topic string, batch []byte) {
			s.Offer(batch, func() Sample {
				copied += len(batch)
				return Sample{Topic: topic, Skips: make([]Skip, 1000)}
			})
		}
		offer("quiet", []byte("other"))
		batch := make([]byte, 100<<10)
		for range 10_000 {
			offer("busy", batch)
			time.Sleep(time.Millisecond)
		}
		time.Sleep(5 * time.Millisecond)
		offer("busy", []byte("last"))
		if copied > maxWaitingBytes+11*copiedPerSecond || s.bytes > maxWaitingBytes {
			t.Errorf("in 10 seconds, %d bytes were copied, and %d are kept", copied, s.bytes)
		}
		for _, want := range []string{"other", "last"} {
			if got := s.Next(t.Context()); string(got.Batch) != want || len(got.Skips) != maxSkips {
				t.Errorf("got %.10q with %d records, want %q", got.Batch, len(got.Skips), want)
			}
		}
	})
}
