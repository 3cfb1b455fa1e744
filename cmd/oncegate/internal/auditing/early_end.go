package auditing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
)

// This file says why a restore waits, and what a run has left behind that ends early. People end a run that seems to hang, and
// start it again at once.

var errInterrupted = errors.New("it was interrupted")

// whyEnded returns err, unless that only follows from the end of ctx. It may then be any error, such as a timeout.
func whyEnded(ctx context.Context, err error) error {
	switch {
	case err == nil, ctx.Err() == nil:
		return err
	case context.Cause(ctx) == setup.ErrNoRoom:
		return setup.ErrNoRoom
	}
	return errInterrupted
}

// explainEarlyEnd adds to a run's error what it has written. messages is nil if it had no producer for them.
func (f *restoreFlags) explainEarlyEnd(ctx context.Context, messages *deadletter.Producer, err error) error {
	err = whyEnded(ctx, err)
	if err == nil || messages == nil {
		return err
	}
	written := messages.Written()
	if written == (deadletter.Written{}) && ctx.Err() == nil { // the error says all
		return err
	}
	return fmt.Errorf("%w\n%s", err, f.leftBehind(written))
}

func (f *restoreFlags) leftBehind(w deadletter.Written) string {
	text := fmt.Sprintf("put back into %s before that: %d\n", f.topic, w.Stored)
	when := "You can run the same command again now."
	if w.InDoubt > 0 {
		text += fmt.Sprintf("sent without an acknowledgement, so they may be stored, or still arrive: %d\n", w.InDoubt)
		// The next run sees all that a leader has taken. But a broker that hangs may still have the request in its socket.
		when = "Wait until all brokers work, and then one more minute. Then run the same command again."
	}
	switch {
	case w == deadletter.Written{}:
		return text + when
	case f.all:
		return text + "--all compares nothing, so another run stores these again. Choose the rest with --id or --since."
	case f.by != nil:
		return text + when + " It leaves out each message whose id the topic has by then; one without an id is stored again."
	}
	return text + when + " It records what the topic has by then, and does not store that again."
}

func noteReplicas(stderr io.Writer, t *audit.Topic) {
	if t.AwaitsReplicas() {
		fmt.Fprintf(stderr, "oncegate restore: some replicas of %s lack its newest messages. If a broker has failed, reading waits for up to a minute\n", t.Name)
	}
}

// noteQuota returns a function that says when a quota makes the run wait long.
func noteQuota(stderr io.Writer) func(time.Duration) {
	return func(wait time.Duration) {
		if wait >= 5*time.Second {
			fmt.Fprintf(stderr, "oncegate restore: a quota of Kafka delays the next write for %v\n", wait.Round(time.Second))
		}
	}
}
