package joinplan

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// The dialogues in testdata are the rules. "wait" has a line for each request, and a word for each of its batches:
// a letter for the place, and then options after colons. "answer" has a code for each batch of the last group.
// "refuse" has the records that the broker blames in its first batch.
// All print the next group, by the numbers of its requests.
func TestRules(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var all []Batch
		var group Group
		datadriven.RunTest(t, path, func(t *testing.T, td *datadriven.TestData) string {
			switch td.Cmd {
			case "wait":
				all = batchesOf(t, td.Input)
			case "answer":
				for n, arg := range td.CmdArgs {
					code, _ := strconv.Atoi(arg.Key)
					After(int16(code), len(group[n])).Apply(all, group[n])
				}
			case "refuse":
				r := Refusal{Serial: td.HasArg("serial")}
				for word := range strings.FieldsSeq(td.Input) {
					n, _ := strconv.Atoi(word)
					r.Records = append(r.Records, int32(n))
				}
				r.Apply(all, group[0])
			default:
				td.Fatalf(t, "unknown command %s", td.Cmd)
			}
			for len(all) > 0 && all[0].Answered {
				all = all[1:]
			}
			if len(all) == 0 {
				return "all are answered"
			}
			if group = Next(all, Limits{Compressed: 25, Records: 10}); group == nil {
				return fmt.Sprintf("request %d goes alone", all[0].Request)
			}
			var out strings.Builder
			for _, parts := range group {
				fmt.Fprintf(&out, "%c:", 'a'+all[parts[0]].Place)
				for _, i := range parts {
					fmt.Fprint(&out, " ", all[i].Request)
				}
				out.WriteString("\n")
			}
			return out.String()
		})
	})
}

func batchesOf(t *testing.T, text string) (all []Batch) {
	for request, line := range strings.Split(text, "\n") {
		for word := range strings.FieldsSeq(line) {
			b := Batch{Request: request + 1, Place: int(word[0] - 'a'), Kind: Kind{ProducerID: -1}, Records: 1, Bytes: 10, MaxParts: 100, MaxBytes: 100, HasIDs: true}
			for _, option := range strings.Split(word, ":")[1:] {
				name, value, _ := strings.Cut(option, "=")
				n, _ := strconv.Atoi(value)
				switch name {
				case "seq":
					b.Kind.ProducerID, b.BaseSequence = 7, int32(n)
				case "epoch":
					b.Kind.Epoch = int16(n)
				case "records":
					b.Records = int32(n)
				case "bytes":
					b.Bytes = n
				case "gzip":
					b.Compressed = true
				case "alone":
					b.MaxParts = 0
				case "no-rule":
					b.MaxParts, b.Independent = 0, true
				case "stamped":
					b.HasIDs = false
				default:
					t.Fatalf("unknown option %s", name)
				}
			}
			all = append(all, b)
		}
	}
	return all
}
