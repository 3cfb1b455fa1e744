package stores

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"github.com/oncegate/oncegate/test/kit/gate"
)

var reference = flag.String("reference", "", "the binary to compare with; for BenchmarkRepeats, one of 0.7.0, which samples no repeats")

// BenchmarkRepeats measures what the sample of repeats costs, on real Kafka. The ids are in memory, since a store's cost
// would hide it.
func BenchmarkRepeats(b *testing.B) {
	if *reference == "" {
		b.Skip("-reference is missing")
	}
	const count, rounds = 500_000, 11
	k := startKafka(b)
	var sides [2]*side
	for i, program := range []string{*reference, binary} {
		s := newSide(b, k, fmt.Sprint("repeats-", i))
		s.pod = gate.Start(b, program, k.Bootstrap(), "127.0.0.1", "IDEMPOTENCY_KEYS="+s.topic+" header:id enforce", "LOG_LEVEL=warn")
		s.client = newClient(b, s.pod.Bootstrap())
		s.send(b, count)
		sides[i] = s
	}
	var ratios []float64
	for round := range rounds {
		var took [2]float64
		for turn := range sides {
			i := (turn + round) % 2
			sides[i].next = 0
			took[i] = sides[i].send(b, count)
		}
		ratios = append(ratios, took[0]/took[1])
	}
	b.ReportMetric(quantile(ratios, 0.5), "throughput/reference")
	b.ReportMetric(slices.Min(ratios), "worst")
	b.ReportMetric(slices.Max(ratios), "best")
	b.ReportMetric(numberAfter(b, sides[1].pod.Page(b, "/api/state"), `"compared":`), "compared")
	b.ReportMetric(ofProcess(b, sides[0].pod, "status", "VmHWM:")/1024, "reference-peak-MiB")
	b.ReportMetric(ofProcess(b, sides[1].pod, "status", "VmHWM:")/1024, "peak-MiB")
}
