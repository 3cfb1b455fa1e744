package idtable

import (
	"bytes"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

func TestLongNamesAreNotRemembered(t *testing.T) {
	t.Parallel()
	rules := newRules([]Rule{{Topics: "*"}}, time.Hour)
	longest := bytes.Repeat([]byte("t"), wire.MaxTopicName)
	if rules.OfName(longest) == nil || rules.OfName(append(longest, 't')) != nil || len(rules.named) != 1 {
		t.Errorf("%d names are remembered", len(rules.named))
	}
}
