package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/printable"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
)

// NoLetters is the error of a survey that has found no dead letter of its topic.
type NoLetters struct {
	Why string
	// Mistake means that the request names a wrong topic. Otherwise no rule may have skipped anything.
	Mistake bool
}

func (e *NoLetters) Error() string { return e.Why }

// explainNoLetters returns a *NoLetters, unless the topics can't be read. foreign is the number of messages in
// the dead-letter topic.
func (req Request) explainNoLetters(ctx context.Context, foreign int) error {
	letters, topic := req.Letters.Name, req.Topic.Name
	others, err := sourcesOf(ctx, req.allLetters())
	if err != nil {
		return err
	}
	if len(others) > 0 {
		return &NoLetters{Why: fmt.Sprintf("%s has no dead letter of %s, but some of %s", letters, topic, printable.Text(strings.Join(others, ", ")))}
	}
	swapped, err := sourcesOf(ctx, req.Topic)
	switch {
	case err != nil:
		return err
	case slices.Contains(swapped, letters):
		return &NoLetters{fmt.Sprintf("the topics are swapped: write --dead-letter %s --topic %s", topic, letters), true}
	case foreign > 0:
		return &NoLetters{fmt.Sprintf("%s has messages, but no dead letter; name the topic that the rule has in dead-letter=", letters), true}
	}
	return &NoLetters{Why: letters + " is empty"}
}

// Limits of sourcesOf.
const (
	maxSources  = 20
	maxSearched = 100_000 // messages
)

// sourcesOf returns the topics whose dead letters are among the first messages of t, sorted.
func sourcesOf(ctx context.Context, t *audit.Topic) ([]string, error) {
	found, searched := make(map[string]bool), 0
	for b, err := range t.Batches(ctx) {
		if err != nil {
			return nil, err
		}
		for i := range b.Entries {
			if l, ok := deadletter.Unwrap(b.Entries[i].Record()); ok && len(found) < maxSources {
				found[l.Topic] = true
			}
		}
		searched += len(b.Entries)
		if searched >= maxSearched {
			break
		}
	}
	return slices.Sorted(maps.Keys(found)), ctx.Err()
}
