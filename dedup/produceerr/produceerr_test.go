package produceerr

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"
)

// The dialogues in testdata are the rules. The arguments of "answer" describe a write. Each line
// below it is a code that the broker may answer with, and the expected text is its meaning.
func TestRules(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) { datadriven.RunTest(t, path, run) })
}

func run(t *testing.T, td *datadriven.TestData) string {
	if td.Cmd != "answer" {
		td.Fatalf(t, "unknown command %s", td.Cmd)
	}
	resp := Response{Offset: -1}
	for _, arg := range td.CmdArgs {
		switch arg.Key {
		case "offset":
			td.ScanArgs(t, arg.Key, &resp.Offset)
		case "log-start":
			td.ScanArgs(t, arg.Key, &resp.LogStart)
		case "resent":
			resp.Resent = true
		case "refilled":
			resp.Slot = Refilled
		case "mixed":
			resp.Slot = Mixed
		default:
			td.Fatalf(t, "unknown argument %s", arg.Key)
		}
	}
	var out strings.Builder
	for name := range strings.FieldsSeq(td.Input) {
		resp.Code = codeNamed(t, name)
		fmt.Fprintf(&out, "%s: %s\n", name, describe(Of(resp)))
	}
	return out.String()
}

// codeNamed returns the code with Kafka's name, or with a number.
func codeNamed(t *testing.T, name string) int16 {
	switch name {
	case "NONE":
		return 0
	case "NOT_LEADER_OR_FOLLOWER": // kerr has its former name
		return kerr.NotLeaderForPartition.Code
	}
	for code := int16(-1); code < 200; code++ {
		if e := kerr.TypedErrorForCode(code); e != nil && e.Message == name {
			return e.Code
		}
	}
	code, err := strconv.ParseInt(name, 10, 16)
	if err != nil {
		t.Fatalf("no error is called %s", name)
	}
	return int16(code)
}

func describe(m Meaning) string {
	words := []string{[]string{Unknown: "unknown", Stored: "stored", Refused: "refused", Deleted: "deleted"}[m.Outcome]}
	if m.Offset != -1 {
		words[0] += fmt.Sprint(" at ", m.Offset)
	}
	if m.Taken {
		words = append(words, "slot taken")
	}
	words = append(words, []string{RetireProducerID: "id retired", NextSlot: "next slot", SameSlot: "same slot", AfterSlotContent: "id goes on behind the slot", LeavePartition: "id leaves the partition"}[m.Producer])
	if m.Retry != Never {
		words = append(words, []string{Sometimes: "some retry", Always: "all retry"}[m.Retry])
	}
	if m.Final() {
		words = append(words, "final")
	}
	return strings.Join(words, ", ")
}

// These hold for every code, also for those that no dialogue names.
func TestEveryCode(t *testing.T) {
	t.Parallel()
	for n := math.MinInt16; n <= math.MaxInt16; n++ {
		code := int16(n)
		first, known := OfCode(code), kerr.TypedErrorForCode(code)
		if got, want := first.Retry != Never, known != nil && known.Retriable; got != want {
			t.Errorf("%d: retriable is %v, and %v for franz-go", code, got, want)
		}
		if known == kerr.UnknownServerError && first != (Meaning{Offset: -1}) {
			t.Errorf("%d is no code of Kafka, and means %s", code, describe(first))
		}
		if code == 0 || code == duplicateSequence {
			continue
		}
		for _, slot := range []Slot{Fresh, Refilled, Mixed} {
			for _, resp := range []Response{{Code: code, Slot: slot, Resent: true}, {Code: code, Slot: slot, Offset: 1}} {
				if m := Of(resp); m.Outcome != Unknown || m.Producer == SameSlot || m.Producer == NextSlot {
					t.Errorf("%+v may be stored, and means %s", resp, describe(m))
				}
			}
		}
	}
}

// Clients know of two errors that the batch may be stored. Any other retriable one looks like a refusal.
func TestLooksRefusedForNow(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{
		"NONE": false, "REQUEST_TIMED_OUT": false, "NOT_ENOUGH_REPLICAS_AFTER_APPEND": false, "MESSAGE_TOO_LARGE": false,
		"NOT_ENOUGH_REPLICAS": true, "NOT_LEADER_OR_FOLLOWER": true, "KAFKA_STORAGE_ERROR": true,
	} {
		if got := OfCode(codeNamed(t, name)).LooksRefusedForNow(); got != want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
