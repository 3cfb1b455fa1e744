package deadletter

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/report/counts"
)

// copiesOf returns the same letter count times.
func copiesOf(l *Letter, count int) Letters {
	return func(first int, yield func(*Letter) bool) error {
		for i := first; i < count && yield(l); i++ {
		}
		return nil
	}
}

func TestPartsCoverAllLetters(t *testing.T) {
	parts, _ := divide(copiesOf(&Letter{Headers: make([]identity.Header, 4000)}, 100))
	next := 0
	for _, p := range parts {
		if p.first != next || p.bytes > maxPartBytes {
			t.Errorf("after %d letters comes %+v", next, p)
		}
		next += p.count
	}
	if next != 100 || len(parts) < 2 {
		t.Errorf("%d parts have %d letters", len(parts), next)
	}
}

func TestLettersAreBuiltOnlyInTheirRoom(t *testing.T) {
	w := NewWriter(Kafka{}, time.Minute, new(counts.Letters), zap.NewNop())
	defer w.Close()
	w.rooms.enter(t.Context(), largeRoomBytes)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	letters := copiesOf(&Letter{Value: []byte("x")}, 10_000)
	var err error
	allocations := testing.AllocsPerRun(1, func() { err = w.Write(ended, "left-out", letters) })
	if !errors.Is(err, context.Canceled) || allocations > 100 {
		t.Errorf("%v allocations without room: %v", allocations, err)
	}
	if _, err := w.rooms.enter(t.Context(), smallPartBytes); err != nil {
		t.Errorf("a small part: %v", err)
	}
}
