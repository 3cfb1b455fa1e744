package audit

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// The producer's time is not missing on such a topic: a rule sees it before Kafka replaces it.
func TestTimestampThatKafkaHasReplaced(t *testing.T) {
	t.Parallel()
	id, _ := identity.Parse("timestamp+content")
	record := (&Entry{Timestamp: 1, LogTime: true, Value: []byte("a")}).Record()
	if _, lack, _ := new(identity.Reader).Read(t.Context(), id, &record); !strings.Contains(lack.String(), "LogAppendTime") {
		t.Error(lack)
	}
}
