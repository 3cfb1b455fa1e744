package audited

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/fake"
)

func TestARecordThatIsSentAgainGetsANewDeadline(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		client := fake.Through(t, fake.Dial(t), fake.Start(t, kfake.SeedTopics(1, "orders")))
		r := &kgo.Record{Topic: "orders"}
		Produce(t, client, r)
		time.Sleep(time.Minute)
		Produce(t, client, r)
	})
}
