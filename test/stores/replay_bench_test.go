package stores

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/gate"
)

const (
	payment   = `{"payment_id":"pay-%d","account":"acct-%d","amount":1250,"sent_at":"2026-01-31T12:00:00Z"}`
	reordered = `{"account":"acct-%[2]d","amount":1250,"payment_id":"pay-%[1]d","sent_at":"2026-01-31T12:00:00Z"}`
)

// BenchmarkReplay measures what the second look costs a replay, on real Kafka. The reference takes no second look.
func BenchmarkReplay(b *testing.B) {
	if *reference == "" {
		b.Skip("-reference is missing")
	}
	const count, rounds = 100_000, 9
	kind := []kgo.RecordHeader{{Key: "X-Shopify-Topic", Value: []byte("orders/paid")}}
	k := startKafka(b)
	for _, row := range []struct {
		name, repeat string
		headers      []kgo.RecordHeader
	}{{"equal", payment, nil}, {"kind", payment, kind}, {"reordered", reordered, nil}} {
		b.Run(row.name, func(b *testing.B) {
			var sides [2]*side
			for i, program := range []string{*reference, binary} {
				s := newSide(b, k, fmt.Sprint("replay-", row.name, i))
				s.pod = gate.Start(b, program, k.Bootstrap(), "127.0.0.1", "IDEMPOTENCY_KEYS="+s.topic+" json:payment_id enforce", "LOG_LEVEL=error")
				s.client = newClient(b, s.pod.Bootstrap(), kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)))
				sides[i] = s
			}
			var ratios, seconds []float64
			for round := range rounds {
				var took [2]float64
				for turn := range sides {
					i := (turn + round) % 2
					// Each round has ids of its own, so no original is in a cache.
					sides[i].pay(b, payment, row.headers, round*count, count)
					took[i] = sides[i].pay(b, row.repeat, row.headers, round*count, count)
				}
				ratios, seconds = append(ratios, took[1]/took[0]), append(seconds, took[1])
			}
			b.ReportMetric(quantile(ratios, 0.5), "time/reference")
			b.ReportMetric(slices.Min(ratios), "best")
			b.ReportMetric(slices.Max(ratios), "worst")
			b.ReportMetric(quantile(seconds, 0.5), "seconds")
		})
	}
}

// pay sends payments with the ids from first on, and returns how many seconds that took.
func (s *side) pay(b *testing.B, format string, headers []kgo.RecordHeader, first, count int) float64 {
	began := time.Now()
	var failure kgo.FirstErrPromise
	for id := first; id < first+count; id++ {
		account := id % 1000
		m := &kgo.Record{Topic: s.topic, Key: fmt.Append(nil, account), Value: fmt.Appendf(nil, format, id, account), Headers: headers}
		s.client.Produce(b.Context(), m, failure.Promise())
	}
	if err := failure.Err(); err != nil {
		b.Fatal(err)
	}
	return time.Since(began).Seconds()
}
