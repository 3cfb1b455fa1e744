package ids_test

import (
	"strings"
	"testing"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Two runs of a job, A and B, send the same records. A batch with "!" gets an error that leaves it in doubt, and is not stored.
func TestLastValueAfterAnErrorAndASecondRun(t *testing.T) {
	t.Parallel()
	for name, steps := range map[string][]string{
		"the retry fills its slot in part":     {"A! other=0#x k k=1#a", "A other=0#x k k=1#a", "A k=2#b", "B k=1#a", "B k=2#b"},
		"a tombstone lands after the next run": {"A! k", "B k k=2#b", "A k", "A k=2#b"},
	} {
		for _, place := range []string{"memory", "shared"} {
			t.Run(name+"/"+place, func(t *testing.T) {
				t.Parallel()
				r := NewRig(t, ByHeader, storeThatOutlivesKills(t, place))
				runs := map[byte]*Client{'A': r.DialAs(t, r.BrokerAddr, "a"), 'B': r.DialAs(t, r.BrokerAddr, "b")}
				for _, step := range steps {
					run, words, _ := strings.Cut(step, " ")
					var want int16
					if strings.HasSuffix(run, "!") {
						want = InDoubt
						refuseNext(r, want)
					}
					Expect(t, "the error of "+step, runs[run[0]].Produce(rows(words))[0].Code, want)
				}
				Expect(t, "the last value", lastValues(r, t)["k"], "2")
			})
		}
	}
}
