package ids_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// writeAs sends k=1#a with a request id.
func writeAs(t *testing.T, r *Rig, request string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(r.Addr().String()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	record := &kgo.Record{Topic: Topic, Key: []byte("k"), Value: []byte("1")}
	record.Headers = []kgo.RecordHeader{{Key: "id", Value: []byte("a")}, {Key: "request", Value: []byte(request)}}
	if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// whose returns a text such as "stored true" or "error".
func whose(t *testing.T, r *Rig, word, request string) string {
	q := about(word)
	q.Own = "request"
	q.Message.Headers = append(q.Message.Headers, identity.Header{Name: []byte(q.Own), Value: []byte(request)})
	switch a, err := r.LookUp(t.Context(), q); {
	case err != nil:
		t.Log(err)
		return "error"
	case a.Own == nil:
		return string(a.Result)
	default:
		return fmt.Sprint(a.Result, " ", *a.Own)
	}
}

func TestLookupTellsWhoseWriteIsStored(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, ByHeader, store, filling)
		Eventually(t, "it is new", func() bool { return whose(t, r, "k=1#a", "first") == "new" })
		writeAs(t, r, "first")
		writeAs(t, r, "second")
		write(t, r, "k=1#b")
		Expect(t, "the first caller", whose(t, r, "k=1#a", "first"), "stored true")
		for _, other := range []string{"second", "First", "first ", `"first"`, "0"} {
			Expect(t, other, whose(t, r, "k=1#a", other), "stored false")
			Expect(t, other+", without the header in the original", whose(t, r, "k=1#b", other), "stored false")
		}
		Expect(t, "another message with the first value", whose(t, r, "k=2#a", "first"), "conflict false")
	})
}

// Under compare=, the entry alone says that the message is stored.
func TestLookupDoesNotGuessWhoseWriteIsGone(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader, comparingContent, filling)
	writeAs(t, r, "first")
	awaitAnswer(t, r, "k=1#a", "stored at 0")
	r.Broker.DeleteRecords(Topic, 0, 1)
	Expect(t, "the answer", whose(t, r, "k=1#a", "first"), "error")
}
