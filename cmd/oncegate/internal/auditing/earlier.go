package auditing

import (
	"context"
	"fmt"
	"slices"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/skipped/inbox"
)

// checkEarlierConflicts returns an error if conflicts are open from the time before the rule got dead-letter=. They are in
// Oncegate's own topic, and a run reads only one dead-letter topic. So its result would be a false all-clear.
func (t *target) checkEarlierConflicts(ctx context.Context, client *kgo.Client, rule *inbox.Rule) error {
	if !t.compares() || !t.rule.KeepsConflictsOpen() || t.hasOnlyConflicts() || t.deadLetter != t.rule.DeadLetter {
		return nil
	}
	own := match.OwnLetters(t.topic)
	letters, err := t.openEarlierLetters(ctx, client)
	if letters == nil && err == nil {
		return nil
	}
	if letters != nil && !slices.Contains(letters.Names(), own) {
		own = match.FormerLetters(t.topic)
	}
	var box *inbox.Box
	if err == nil {
		box, err = inbox.Read(ctx, rule, letters)
	}
	switch {
	case err != nil:
		return fmt.Errorf("the earlier conflicts in %s were not read: %w", own, err)
	case box.Tally().Open > 0:
		return fmt.Errorf("this result lacks the open conflicts from before the rule had dead-letter=: run the command again with --dead-letter %s", own)
	}
	return nil
}

// openEarlierLetters opens Oncegate's own topics for a rule with dead-letter=. That needs no right to them, so it returns nil
// without an error if they are missing or denied.
func (t *target) openEarlierLetters(ctx context.Context, client *kgo.Client) (*audit.Topic, error) {
	letters, err := inbox.Open(ctx, client, match.OwnLetters(t.topic), t.topic, audit.Selection{})
	if kafkaerr.Is(err, sarama.ErrTopicAuthorizationFailed) {
		letters, err = inbox.Open(ctx, client, match.FormerLetters(t.topic), t.topic, audit.Selection{})
	}
	if inbox.IsAbsent(err) {
		return nil, nil
	}
	return letters, err
}
