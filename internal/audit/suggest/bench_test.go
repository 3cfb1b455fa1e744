package suggest

import (
	"math/rand/v2"
	"testing"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/ids/identity"
)

// BenchmarkJudge takes a full sample of orders with three events each, so that pairs are tried.
func BenchmarkJudge(b *testing.B) {
	g := &generator{Rand: rand.New(rand.NewPCG(1, 2))}
	for i := range 100_000 {
		g.json(`{"order_id":"A-%d","type":"t%d","customer_id":%d,"amount":%d,"country":"c%d","at":"2026-01-01T00:00:%02dZ"}`, i/3, i%3, g.IntN(9999), g.IntN(9999), g.IntN(20), i%60)
	}
	for b.Loop() {
		s := sampler{}
		for _, r := range g.records {
			if err := s.take(b.Context(), new(identity.Reader), &audit.Entry{Value: r.Value}, false); err != nil {
				b.Fatal(err)
			}
		}
		if a := Judge(&s.Sample, day); a.Suggestion == nil {
			b.Fatal(a.Text(10))
		}
	}
}
