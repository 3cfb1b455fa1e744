package idtable

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/ids/filling"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
)

// listing is a cluster that only lists some topics.
type listing struct {
	kafkalog.Cluster
	topics []kmsg.MetadataResponseTopic
}

func (l listing) Ask(kmsg.Request, bool) (kmsg.Response, error) {
	return &kmsg.MetadataResponse{Topics: l.topics}, nil
}

func TestDeletedTopicsGiveUpTheirPlaces(t *testing.T) {
	e := earlierIDs{topics: make(map[string]watchedTopic)}
	var all []kmsg.MetadataResponseTopic
	for n := range maxWatched {
		name, id := fmt.Sprint(n), [16]byte{1, byte(n)}
		all = append(all, kmsg.MetadataResponseTopic{Topic: &name, TopicID: id})
		e.watch(name, id)
	}
	// The first answer is that of a broker that starts.
	for step, c := range []struct{ listed, watched int }{{0, 100}, {100, 100}, {10, 100}, {10, 100}, {10, 11}} {
		e.forgetDeleted(t.Context(), &filling.Kafka{Cluster: listing{topics: all[:c.listed]}})
		e.watch("new", [16]byte{2})
		if got := len(e.all()); got != c.watched {
			t.Errorf("step %d: %d topics are watched, want %d", step, got, c.watched)
		}
	}
}
