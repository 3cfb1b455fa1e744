package find_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

func TestASimilarIDIsNamedButNotPutBack(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, "payments header:id enforce compare=json:amount dead-letter=left-out")
	const uuid = "3f2b8c1e-9d4a-4e7b-a6c5-0b1d2e3f4a5b"
	for _, value := range []string{`{"amount":1}`, `{"amount":2}`} {
		for _, id := range []string{uuid, "\x00\x00\x00\x00\x00\x00\x12\x67", "007", `"quoted"`} {
			send(kgo.Record{Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "id", Value: []byte(id)}}})
		}
	}
	for typed, stored := range map[string]string{
		strings.ToUpper(uuid):             uuid,
		strings.ReplaceAll(uuid, "-", ""): uuid,
		"4711":                            "base64:AAAAAAAAEmc=",
		"7":                               "007",
		`\'007`:                           "007",
	} {
		clitest.Expect(t, clitest.FindPayments+"--id "+typed, 1, "not found in this spelling", "similar id: "+stored, "!restore")
		clitest.Expect(t, clitest.RestorePayments+"--conflicts --id "+typed, 1, "similar id: "+stored, "into payments: 0\n")
		clitest.Expect(t, clitest.RestorePayments+"--all --id "+typed, 1, "into payments: 0\n")
		clitest.Expect(t, clitest.FindPayments+"--id "+stored, 0, "1 stored, 1 skipped, 1 missing", "!similar", "!For comparison")
	}
	clitest.Expect(t, clitest.FindPayments+"--id 70", 1, "70: not found\n", "one header:id of payments is "+uuid, "!similar")
	clitest.Expect(t, clitest.FindPayments+"--id 1.23457E+18", 1, "rounded")
	clitest.Expect(t, clitest.FindPayments+"--id quoted", 0, `spelt <"quoted">`)
}

func TestFindAPastedColumn(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	send(clitest.Payment("a", "1", 5, 0), clitest.Payment("b", "1", 5, 0), clitest.Payment("x\ny", "1", 5, 0))
	send(clitest.Payment("a", "1", 6, 1))
	clitest.Expect(t, clitest.FindPayments+"--id 'a\r\n\r\n b\r\na\r\n'", 0, "a: 1 stored", "--letter 0/0\n", "b: 1 stored", "!not found")
	clitest.Expect(t, clitest.FindPayments+"--id 'b\nc'", 1, "b: 1 stored", "c: not found")
	clitest.Expect(t, clitest.FindPayments+"--id 'x\ny'", 0, `x\ny: 1 stored`, "!not found")
	clitest.Expect(t, clitest.FindPayments+"--id 'a\tb'", 1, "its own --id")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts --id 'a\nb'", 1, "its own --id", "into payments: 0\n")
}

func TestSinceInTheFuture(t *testing.T) {
	t.Parallel()
	_, send := clitest.RuledPayments(t, clitest.PaymentsRule)
	send(clitest.Payment("a", "1", 5, 0))
	inTokyo := time.Now().Add(-2 * time.Hour).In(time.FixedZone("", 9*3600)).Format("2006-01-02T15:04")
	for _, command := range []string{clitest.FindPayments + "--id a", clitest.RestorePayments + "--conflicts --dry-run", "audit --topic payments"} {
		clitest.Expect(t, command+" --since "+inTokyo, 2, "UTC is in the future")
		clitest.Expect(t, command+" --since "+inTokyo+"+09:00", 0)
	}
}

func TestDecimalsAreShownAndTypedAsNumbers(t *testing.T) {
	t.Parallel()
	registry := srfake.New()
	t.Cleanup(registry.Close)
	registry.SeedSchema("payments-value", 1, 1, sr.Schema{Schema: `{"type":"record","name":"P","fields":[
		{"name":"id","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":1}},
		{"name":"amount","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}}]}`})
	broker := clitest.Broker(t, "payments", "left-out")
	settings := []string{"SCHEMA_REGISTRY_URL=" + registry.URL(), "IDEMPOTENCY_KEYS=payments avro:id enforce compare=avro:amount dead-letter=left-out"}
	gate := clitest.Producer(t, clitest.GateBefore(t, broker, settings...))
	clitest.SetWithPorts(t, append(settings, "UPSTREAM_BROKERS="+broker)...)
	for _, amount := range []string{"\x04\xe2", "\x26\x94"} {
		clitest.Produce(t, gate, "payments", kgo.Record{Value: []byte("\x00\x00\x00\x00\x01\x02\x46\x04" + amount)})
	}
	clitest.Expect(t, clitest.FindPayments+"--id 7", 1, "similar id: 7.0\n")
	clitest.Expect(t, clitest.FindPayments+"--id 7.0", 0, "avro:amount 12.50", "avro:amount 98.76", "--letter 0/0\n", "!base64")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts --dry-run", 0, "conflict: avro:id 7.0\n", "avro:amount 12.50", `{"amount":98.76,"id":7.0}`, "!base64")

	const releasedID = "base64:bQFGAg=="
	clitest.Expect(t, clitest.FindPayments+"--json --id "+releasedID, 0, `"avro:amount": "base64:bQIE4gQ="`, "--id '"+releasedID)
	clitest.Expect(t, clitest.RestorePayments+"--conflicts --dry-run --id "+releasedID, 0, "into payments: 1\n")
	clitest.Expect(t, clitest.RestorePayments+"--conflicts --id 7.0", 0, "into payments: 1\n")
	clitest.Expect(t, "audit --topic payments --by avro:id --list jsonl --with-differing", 1, releasedID)
	clitest.Expect(t, "audit --topic payments --by avro:id --list csv --with-differing", 1, `"'7.0"`)

	for _, id := range []string{"\x46", "\x50"} { // another conflict, which is paid again as 8.0
		clitest.Produce(t, gate, "payments", kgo.Record{Value: []byte("\x00\x00\x00\x00\x01\x02" + id + "\x02\x64")})
	}
	clitest.ExpectOpen(t, 1)
	clitest.Expect(t, clitest.ListConflicts, 0, "id 8.0, time", "--letter 0/2 --dismiss")
	clitest.Expect(t, clitest.RestoreLetter+"0/2 --dismiss", 0, "(avro:id 7.0, avro:amount 1.00): dismissed")
	clitest.ExpectOpen(t, 0)
	clitest.Expect(t, clitest.RestoreLetter+"0/2 --reopen", 0)
	clitest.Expect(t, clitest.RestoreLetter+"0/0-2", 0, "into payments: 1\n")
}
