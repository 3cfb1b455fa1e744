package kafka

import (
	"fmt"
	"testing"
)

// LogsFirst returns a test whose Logf prints at once. Pass it to what starts Kafka or Oncegate. Their
// long logs then come before a failed test's own messages, and the end of the output shows why it failed.
func LogsFirst(tb testing.TB) testing.TB { return logsFirst{tb} }

type logsFirst struct{ testing.TB }

func (t logsFirst) Logf(format string, args ...any) {
	fmt.Printf("%s: %s\n", t.Name(), fmt.Sprintf(format, args...))
}
