package chaos

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/oncegate/oncegate/internal/audit/referee"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// Faults strike at chosen moments of a request's way. In no cell is a record lost, stored
// twice, reordered or acknowledged with a wrong offset.
func TestMatrix_Alone(t *testing.T) {
	tier.SkipUnlessNamed(t)
	begin(t).runCells(t, slice())
}

// Each fault strikes each target, when Kafka has stored a batch and nobody knows it yet. Oncegate is
// killed at all other moments, too.
func TestEveryFault_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	begin(t).runCells(t, slices.DeleteFunc(matrix(), func(c cell) bool {
		return c.at != afterAppend && !c.killsOncegate() || slices.Contains(slice(), c)
	}))
}

// Kafka gets no producer ids here, so it can't recognise a retry. Oncegate has to do it alone. The
// cells are those in which an answer from Kafka gets lost.
func TestWithoutIdempotence_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	w := begin(t, noIdempotence, "UPSTREAM_GIVE_UP=3s") // long enough to search a log twice
	w.runCells(t, []cell{
		{oneBroker, reset, afterAppend},
		{oneBroker, halfOpen, afterForwarding},
		{oneBroker, pause, afterForwarding},
		{oneBroker, kill, afterAppend},
		{sidecar, kill, afterAppend},
	})
}

// runCells runs cells of the matrix, or else those that -only names.
func (w *world) runCells(t *testing.T, cells []cell) {
	if *only != "" {
		cells = slices.DeleteFunc(matrix(), func(c cell) bool { return !regexp.MustCompile(*only).MatchString(c.String()) })
	}
	var sum totals
	for _, c := range slices.Repeat(cells, *times) {
		t.Run(fmt.Sprintf("%v/%v/%v", c.target, c.kind, c.at), func(t *testing.T) {
			o := w.runCell(t, c, franz)
			sum.add(o)
			mustHold(t, o, func(v verdict) bool { return beyond(c, v.mode) != "" }, false)
		})
	}
	sum.finish(t)
}

// begin starts a world, and checks it in a run without faults. settings are for Oncegate.
func begin(t *testing.T, settings ...string) *world {
	t.Helper()
	kafka.RequireTools(t, missing())
	w := build(t, startKafka(t, clusterOptions()), settings...)
	var calm outcome
	for _, name := range []string{"warming up", "no fault"} { // the first run is slow, since the JVMs are still compiling
		calm = w.runs(t, name, franz, nil, func(s *session) { s.awaitProgress(t.Context(), 200) })
	}
	fmt.Println(calm)
	for _, v := range calm.pairs {
		mustBeClean(t, v)
	}
	return w
}

// mustHold fails unless a run shows what Oncegate promises. unpromised reports whether a
// verdict may have duplicates. mayLose means that Kafka itself may lose records.
func mustHold(t *testing.T, o outcome, unpromised func(verdict) bool, mayLose bool) {
	t.Helper()
	for _, v := range o.pairs {
		switch r := v.through; {
		case mayLose:
			mustLoseNoMoreThanKafka(t, v)
		case unpromised != nil && unpromised(v):
			if !onlyDuplicated(r) || r.Acked != r.Sent {
				v.fail(t, "is worse than what is not promised")
			}
		default:
			mustBeClean(t, v)
		}
	}
}

// onlyDuplicated reports whether nothing but duplicates can be wrong.
func onlyDuplicated(r *referee.Report) bool {
	return r.Missing()+r.Reordered+r.WrongOffset+r.AnswersOutOfOrder+r.Corrupt+r.NeverSent == 0
}

// onlyBroken reports whether broken acknowledgements are the only fault.
func onlyBroken(r *referee.Report) bool {
	return r.TooMany()+r.Reordered+r.AnswersOutOfOrder+r.Corrupt+r.NeverSent == 0
}

// mustBeClean fails if the records that went through Oncegate are worse than promised.
func mustBeClean(t *testing.T, v verdict) {
	t.Helper()
	if !v.keepsPromise() {
		v.fail(t, "is not clean")
	}
}

// mustLoseNoMoreThanKafka is for faults after which Kafka itself loses acknowledged
// records, as the control shows. Still nothing may be stored twice.
func mustLoseNoMoreThanKafka(t *testing.T, v verdict) {
	t.Helper()
	if v.control.Missing() == 0 {
		t.Logf("%s: the control lost nothing: this run proves nothing", v.mode)
	}
	if broken := v.through.Missing() + v.through.WrongOffset; !onlyBroken(v.through) || v.brokenOtherwise > 0 || broken > 0 && v.control.Missing() == 0 {
		v.fail(t, fmt.Sprintf("has %d broken acknowledgements that were given while Kafka was not losing records", v.brokenOtherwise))
	}
}

// fail fails the test with both reports. The last line has the essentials, since CI shows little more.
func (v verdict) fail(t *testing.T, why string) {
	t.Helper()
	first := v.through.Faults[:min(2, len(v.through.Faults))]
	t.Errorf("the control of %s:\n%v\n%s:\n%v\n%s: %s %s; %v; %v", v.mode, v.control, v.mode, v.through, t.Name(), v.mode, why, v, first)
}
