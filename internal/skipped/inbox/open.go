package inbox

import (
	"context"
	"errors"
	"slices"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
)

// Open opens the dead letters of a source, in the topic name. If that is one of the source's own two, it joins the other: the same
// conflict in both is one conflict. Either may be missing. Kafka denies a missing topic, too, so the other may also be denied.
func Open(ctx context.Context, client *kgo.Client, name, source string, s audit.Selection) (*audit.Topic, error) {
	names := match.AllOwnLetters(source)
	if !slices.Contains(names, name) {
		return audit.OpenTopic(ctx, client, name, s)
	}
	s.FailsIfDeleted = true // a purge has then moved the rest beyond the ends that were opened
	var all []*audit.Topic
	var missing error
	for _, one := range names {
		switch t, err := audit.OpenTopic(ctx, client, one, s); {
		case err == nil:
			all = append(all, t)
		case one != name && IsAbsent(err):
		case errors.Is(err, audit.ErrNoTopic):
			missing = err
		default:
			return nil, err
		}
	}
	switch {
	case all == nil:
		return nil, missing
	case len(all) == 1 && missing == nil:
		return all[0], nil
	}
	return audit.Join(all...), nil
}

// IsAbsent reports whether an error of Open may only mean that there is no such topic.
func IsAbsent(err error) bool {
	return errors.Is(err, audit.ErrNoTopic) || kafkaerr.Is(err, sarama.ErrTopicAuthorizationFailed)
}
