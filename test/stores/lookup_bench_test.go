package stores

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/dice"
	"github.com/oncegate/oncegate/test/kit/gate"
)

// BenchmarkLookup times single questions about stored messages, on real Kafka. Four Oncegates and GET /livez take turns.
func BenchmarkLookup(b *testing.B) {
	const rounds = 5000
	k := startKafka(b)
	var sides []*side
	for _, store := range []string{"memory", "redis"} {
		for _, count := range []int{1000, 10_000_000} {
			s := newSide(b, k, fmt.Sprint(store, "-", count))
			where := strings.Replace(store, "redis", "redis://"+s.store.Addr, 1)
			s.pod = gate.Start(b, binary, k.Bootstrap(), "127.0.0.1", "IDEMPOTENCY_KEYS="+s.topic+" header:id enforce", "IDEMPOTENCY_STORE="+where, "LOG_LEVEL=warn")
			s.client = newClient(b, s.pod.Bootstrap())
			s.send(b, count)
			if store == "redis" {
				s.awaitRead(b)
			}
			sides = append(sides, s)
		}
	}
	draws := dice.New(b)
	var bare []float64
	took := make([][]float64, len(sides))
	for range rounds {
		bare = append(bare, timeRequest(b, http.MethodGet, "http://"+sides[0].pod.Admin+"/livez", nil, "ok"))
		for i, s := range sides {
			n := int64(draws.Roll(int(s.next)))
			m := message(s.topic, n, 0)
			query := url.Values{"topic": {s.topic}, "header": {"id:" + string(m.Headers[0].Value)}}
			address := "http://" + s.pod.Admin + "/api/message?" + query.Encode()
			took[i] = append(took[i], timeRequest(b, http.MethodPost, address, fmt.Appendf(nil, "%0100d", n), `"stored"`))
		}
	}
	b.ReportMetric(1e6*quantile(bare, 0.5), "livez-µs")
	for i, s := range sides {
		b.ReportMetric(quantile(took[i], 0.5)/quantile(bare, 0.5), s.topic+"/livez")
		b.ReportMetric(quantile(took[i], 0.99)/quantile(bare, 0.99), s.topic+"-p99/livez")
	}
}

// timeRequest returns the seconds of a request whose answer has some text.
func timeRequest(b *testing.B, method, address string, body []byte, want string) float64 {
	request, err := http.NewRequestWithContext(b.Context(), method, address, bytes.NewReader(body))
	if err != nil {
		b.Fatal(err)
	}
	began := time.Now()
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		b.Fatal(err)
	}
	defer response.Body.Close()
	if answer, err := io.ReadAll(response.Body); !bytes.Contains(answer, []byte(want)) {
		b.Fatalf("%s: %s %v", address, answer, err)
	}
	return time.Since(began).Seconds()
}
