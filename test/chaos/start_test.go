package chaos

import (
	"testing"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

func startKafka(t *testing.T, o kafka.Options) *kafka.Cluster {
	t.Helper()
	return kafka.Start(kafka.LogsFirst(t), o)
}

func startGate(t *testing.T, upstream []string, advertise string, env ...string) *gate.Gate {
	t.Helper()
	return gate.Start(kafka.LogsFirst(t), binary, upstream, advertise, env...)
}
