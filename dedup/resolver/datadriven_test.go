package resolver

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/oncegate/oncegate/dedup/produceerr"
)

// The dialogues in testdata are the rules. A goal begins a task, whose slot does not lie before offset 10.
// The other commands report events. The output is the next step, or the result.
func TestRules(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var r Resolver
		datadriven.RunTest(t, path, func(t *testing.T, td *datadriven.TestData) string {
			play(t, td, &r)
			return describe(&r)
		})
	})
}

var (
	goals   = []string{"fill", "write", "read-taken", "read-stored", "read-closed", "read-open"}
	whys    = []string{"failure", "unreadable", "elsewhere", "ambiguous", "full", "not-shown"}
	repeats = []string{"once", "until-final"}
	codes   = map[string]int16{
		"NONE": 0, "NOT_LEADER_OR_FOLLOWER": 6, "REQUEST_TIMED_OUT": 7, "MESSAGE_TOO_LARGE": 10, "NOT_ENOUGH_REPLICAS": 19,
		"OUT_OF_ORDER_SEQUENCE_NUMBER": 45, "DUPLICATE_SEQUENCE_NUMBER": 46, "INVALID_PRODUCER_EPOCH": 47,
	}
)

func play(t *testing.T, td *datadriven.TestData, r *Resolver) {
	number := func(key string) int64 {
		n := int64(-1)
		td.MaybeScanArgs(t, key, &n)
		return n
	}
	has := td.HasArg
	if goal := slices.Index(goals, td.Cmd); goal >= 0 {
		repeat := "once"
		td.MaybeScanArgs(t, "repeat", &repeat)
		*r = New(Task{
			Goal: Goal(goal), From: 10, Slot: produceerr.Mixed, Repeat: Repeat(slices.Index(repeats, repeat)),
			SuccessIsProof: has("success-is-proof"), Resent: has("resent"), MustAddWriter: has("add-writer"), MayBeForgotten: has("forgotten"), Emulated: has("emulated"),
			UsesClientLogin: has("client-login"), InOtherPartition: has("other-partition"),
			MayLackRead: has("client-login") || has("may-lack-read"), HasAllRecords: has("all-records"),
		})
		return
	}
	if code, ok := codes[td.Cmd]; ok {
		r.Answered(produceerr.Response{Code: code, Offset: number("offset"), LogStart: number("start"), Resent: has("resent")})
		return
	}
	switch td.Cmd {
	case "yes":
		r.Yes()
	case "no", "nothing":
		r.No()
	case "saw":
		r.Saw(number("offset"))
	case "failure", "unreadable", "elsewhere":
		r.Failed(Why(slices.Index(whys, td.Cmd)))
	case "give-up":
		r.GiveUp()
	default:
		td.Fatalf(t, "unknown command")
	}
}

func describe(r *Resolver) string {
	switch s := r.Next(); {
	case s.Kind == Find:
		return fmt.Sprintf("find from=%d reach=%s", s.From, []string{"awaited", "written", "committed"}[s.Reach])
	case s.Pause:
		return "pause, and append"
	case s.Kind != Done:
		return []string{Locate: "locate", TryRead: "try to read", AddWriter: "add a writer", Append: "append"}[s.Kind]
	}
	res := r.Result()
	text := []string{
		Unknown: "unknown: " + whys[res.Why], Stored: fmt.Sprint("stored at ", res.Offset), Holds: fmt.Sprint("holds the batch at ", res.Offset),
		Empty: "empty", Refused: "refused",
	}[res.Outcome]
	if res.Untouched {
		text += ", untouched"
	}
	return text
}
