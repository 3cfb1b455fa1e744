package restore_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

// A letter for a partition that the topic lacks does not keep the others from being put back.
func TestRestoreSkipsAMissingPartition(t *testing.T) {
	t.Parallel()
	broker := clitest.Broker(t, "left-out", "orders")
	letter := func(partition, value string) kgo.Record {
		r := kgo.Record{Value: []byte(value)}
		for field := range strings.FieldsSeq("topic=orders partition=" + partition + " timestamp=-1 rule=x first-partition=0 first-offset=0 differs=true") {
			name, text, _ := strings.Cut(field, "=")
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: "oncegate-left-out-" + name, Value: []byte(text)})
		}
		return r
	}
	clitest.Produce(t, clitest.Producer(t, broker), "left-out", letter("77", `{"id":1}`), letter("0", `{"id":1}`))
	var out strings.Builder
	code := clitest.Run(t, []string{"restore", "--brokers", broker, "--dead-letter", "left-out", "--topic", "orders", "--by", "json:id"}, &out, &out)
	const want = "put back into orders: 1\nskipped, since orders does not have their partition: 1\n"
	if code != 1 || out.String() != want || clitest.AuditJSON(t, broker, "orders").Records != 1 {
		t.Errorf("exit code %d:\n%s", code, &out)
	}
}
