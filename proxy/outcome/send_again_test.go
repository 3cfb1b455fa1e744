package outcome

import (
	"context"
	"testing"
)

// Many batches may wait for their turn when Oncegate stops. If each one still asked brokers that
// hang, their timeouts would add up.
func TestLateTurnAsksNoBroker(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	l := recoveryLog{sending: make(chan struct{}, 1)} // it has no cluster to ask
	if _, err := l.Append(ctx, nil); err != context.Canceled {
		t.Errorf("got %v, want %v", err, context.Canceled)
	}
}
