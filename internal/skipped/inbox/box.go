package inbox

import (
	"context"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// Box has all conflicts of a rule, with their decisions.
type Box struct{ book }

// Read reads a dead-letter topic. A decision can lie anywhere, so it must be open from its start.
func Read(ctx context.Context, r *Rule, letters *audit.Topic) (*Box, error) {
	b := &Box{newBook(r, 0)}
	for {
		for e, err := range letters.Entries(ctx) {
			if err == nil && !e.Aborted && !e.Open {
				record := e.Record()
				record.Timestamp = e.Timestamp // also if the log has set it
				err = b.add(ctx, ledger.Place(e.Place()), record)
			}
			if err != nil {
				return nil, err
			}
		}
		if !b.ledger.NextPass() {
			return b, ctx.Err()
		}
	}
}

// Of returns the standing of a letter, flagged or not. time is its timestamp in the dead-letter topic. In a box without any
// conflict, all letters have the zero value.
func (b *Box) Of(ctx context.Context, l *deadletter.Letter, at audit.Place, time int64) (ledger.Standing, error) {
	if b.ledger.IsEmpty() {
		return ledger.Standing{}, nil
	}
	letter, err := b.letterOf(ctx, *l, ledger.Place(at), time)
	if err != nil {
		return ledger.Standing{}, err
	}
	return b.ledger.Of(letter), nil
}

// Tally counts the open conflicts exactly.
func (b *Box) Tally() ledger.Tally { return b.ledger.Tally() }
