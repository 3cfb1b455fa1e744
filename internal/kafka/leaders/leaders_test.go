package leaders

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// In a dialogue, each line of input is an answer: who gives it, the topic's id, and LEADER@EPOCH for each partition. The
// brokers are b0, b1 and b2.
func TestRules(t *testing.T) {
	t.Parallel()
	var known Known
	datadriven.RunTest(t, "testdata/epochs.txt", func(t *testing.T, td *datadriven.TestData) string {
		var answers []Answer
		for line := range strings.Lines(td.Input) {
			answers = append(answers, parse(t, strings.Fields(line)))
		}
		if td.Cmd == "note" {
			known.Note(answers[0].Topic)
			return fmt.Sprintf("in doubt: %t", known.IsInDoubt)
		}
		var id string
		td.MaybeScanArgs(t, "id", &id)
		q := Question{NeedsWitness: td.HasArg("witness")}
		copy(q.ID[:], id)
		out := "trusted:"
		if !known.Trusts(q, answers[0]) {
			out = fmt.Sprintf("still to ask %v:", Witnesses(answers))
		}
		for _, l := range known.Decide(q, answers).Leaders {
			out += fmt.Sprintf(" %s@%d", l.Addr, l.Epoch)
		}
		return out
	})
}

func parse(t *testing.T, words []string) Answer {
	a := Answer{From: words[0], Brokers: map[int32]string{0: "b0", 1: "b1", 2: "b2"}}
	copy(a.ID[:], words[1])
	for _, word := range words[2:] {
		var l Leader
		if _, err := fmt.Sscanf(word, "b%d@%d", &l.ID, &l.Epoch); err != nil {
			t.Fatal(err)
		}
		a.Leaders = append(a.Leaders, l)
	}
	return a
}
