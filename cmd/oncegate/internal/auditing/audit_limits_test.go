package auditing_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

func TestAnAuditWithoutADiskRefusesBeforeItReads(t *testing.T) {
	k, _, direct := clitest.WithoutGate(t, 1)
	all := make([]kgo.Record, 30_000)
	for n := range all {
		all[n].Value = fmt.Appendf(nil, `{"id":%d}`, n)
	}
	clitest.Produce(t, direct, "payments", all...)
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "none"))
	clitest.Expect(t, "audit --topic payments --by json:id --memory 2MiB", 0)
	k.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		t.Error("it reads the topic")
		return nil, nil, false
	})
	clitest.Expect(t, "audit --topic payments --by json:id --memory 1MiB", 2, "TMPDIR", "--memory 2MiB")
}

func TestSuggestSaysThatItPassesOverLargeValues(t *testing.T) {
	t.Parallel()
	_, broker, _ := clitest.WithoutGate(t, 1)
	large := kgo.Record{Value: []byte(`{"id":1,"padding":"` + strings.Repeat("x", 1<<20) + `"}`)}
	clitest.Produce(t, clitest.Producer(t, broker, kgo.ProducerBatchMaxBytes(4<<20)), "payments", large, clitest.Payment("a", "1", 5, 0))
	clitest.Expect(t, "audit --topic payments --suggest", 1, "values larger than 1 MiB, whose fields were not looked at: 1")
}
