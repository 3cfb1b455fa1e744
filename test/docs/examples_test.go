package docs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/clients"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// example says how the programs of a language are run. $LIBRARY is the folder with the
// installed client library.
type example struct {
	library clients.Library
	file    string // that the program is written to
	run     string
}

var examples = map[string]example{
	"java":       {clients.Java, "Payments.java", `java -XX:TieredStopAtLevel=1 -cp "$LIBRARY/jars/*" Payments.java`},
	"python":     {clients.Librdkafka, "payments.py", `"$LIBRARY/venv/bin/python" payments.py`},
	"go":         {clients.Sarama, "payments.go", `program=$PWD/payments.go && cd "$MODULE" && go run "$program"`},
	"javascript": {clients.KafkaJS, "payments.js", `NODE_PATH="$LIBRARY/node_modules" node payments.js`},
}

// Every program in the pages sends one message through Oncegate.
func TestExamples(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	module, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range blocks(t, "java", "python", "go", "javascript") {
		t.Run(b.name, func(t *testing.T) {
			e := examples[b.language]
			kafka.RequireTools(t, e.library.Missing())
			library, err := e.library.Installed()
			if err != nil {
				t.Fatal(err)
			}
			folder := t.TempDir()
			if err := os.WriteFile(filepath.Join(folder, e.file), []byte(w.named(b.text)), 0o600); err != nil {
				t.Fatal(err)
			}
			before := w.payments(t)
			if out, err := shell(t, folder, w.environ("LIBRARY="+library, "MODULE="+module), e.run); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			if n := w.payments(t) - before; n != 1 {
				t.Errorf("%d messages were stored", n)
			}
		})
	}
}

// payments returns how many messages the topic payments has.
func (w *world) payments(t *testing.T) int64 {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(w.broker))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(t.Context(), "payments")
	if err != nil {
		t.Fatal(err)
	}
	end, _ := ends.Lookup("payments", 0)
	return end.Offset
}
