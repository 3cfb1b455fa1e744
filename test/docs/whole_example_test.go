package docs

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/secured"
)

// A reader follows "Put it in" and "Ids", from the login to a payment that is put back. Kafka is an
// imitation with TLS and SCRAM. It has the topic already and no ACLs, so Kafka's own tools are not run.
func TestWholeExample(t *testing.T) {
	t.Parallel()
	kafka.RequireTools(t, kafka.Tool("redis-server"))
	asReader(t, func(r *reader) {
		ca := secured.NewAuthority(t)
		if err := os.Symlink(ca.CAFile(), filepath.Join(r.folder, "ca.pem")); err != nil {
			t.Fatal(err)
		}
		broker, err := kfake.NewCluster(
			kfake.NumBrokers(1), kfake.Ports(19093), kfake.SeedTopics(1, "payments"),
			kfake.TLS(ca.Server(t)), kfake.EnableSASL(), kfake.Superuser("SCRAM-SHA-512", "oncegate", "your-password"),
		)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(broker.Close)

		steps := slices.Concat(stepsOf(t, readPage(t, putItIn)), stepsOf(t, readPage(t, ids)))
		steps = slices.DeleteFunc(steps, func(s step) bool { return strings.HasPrefix(s.command, "kafka-") })
		for i := range steps {
			steps[i].command = strings.ReplaceAll(steps[i].command, "kafka-1:9093,kafka-2:9093", broker.ListenAddrs()[0])
		}
		steps = append(steps, verdictAt("127.0.0.1:9191", "may_be_lost"))
		steps = append(steps, stepsOf(t, readPage(t, skipped))...)
		r.follow(append(steps, step{
			where:   "at the end",
			command: "oncegate audit --topic payments --by json:payment_id+json:amount",
			want:    []string{"topic payments: records: 3, …", "Nothing found."},
		}))
	})
}
