package chaos

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/oncegate/oncegate/internal/audit/referee"
	"github.com/oncegate/oncegate/test/kafka"
	"github.com/oncegate/oncegate/test/tier"
)

// Faults strike at chosen moments of a request's way. In no cell is a record lost, stored
// twice, reordered or acknowledged with a wrong offset.
func TestMatrix_Alone(t *testing.T) {
	tier.SkipUnlessNamed(t)
	w, b := begin(t, "chaos")
	w.runMatrix(t, b, matrix())
}

// Kafka gets no producer ids here, so it can't recognise a retry. Oncegate has to do it alone. The
// cells are those in which an answer from Kafka gets lost.
func TestWithoutIdempotence_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	w, b := begin(t, "emulate", noIdempotence, "UPSTREAM_GIVE_UP=3s") // long enough to search a log twice
	b.about = "Kafka gets no producer ids here, so Oncegate checks the sequences itself. Clients of Oncegate wait longer for an answer than the controls."
	w.runMatrix(t, b, slices.DeleteFunc(matrix(), func(c cell) bool {
		if *only != "" { // it may choose any cell
			return false
		}
		return c.at != afterForwarding && c.at != afterAppend || c.target != oneBroker && (c.target != sidecar || c.kind != kill)
	}))
}

// runMatrix runs cells of the matrix, and writes their page. Without -full and -only, it runs a few.
func (w *world) runMatrix(t *testing.T, b *book, cells []cell) {
	b.all = len(cells)
	for _, c := range slices.Repeat(cells, *times) {
		if !*full && *only == "" && !slices.Contains(slice(), c) || !regexp.MustCompile(*only).MatchString(c.String()) {
			continue
		}
		t.Run(fmt.Sprintf("%v/%v/%v", c.target, c.kind, c.at), func(t *testing.T) {
			o := w.runCell(t, c, franz)
			b.add(c, o)
			mustHold(t, o, func(v verdict) bool { return beyond(c, v.mode) != "" }, false)
		})
	}
	b.finish()
}

// Faults that don't fit into the matrix: leaders move, partitions are reassigned, brokers
// restart, disks are full, and a random mix of all faults.
func TestScenarios_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	w, b := begin(t, "chaos-scenarios")
	for _, s := range scenarios() {
		if !*full && !s.quick && *only == "" || !regexp.MustCompile(*only).MatchString(s.name) {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			o := s.run(t, w, s.name)
			b.addScenario(o)
			mustHold(t, o, nil, s.mayLose)
		})
	}
	b.finish()
}

// begin starts a world and a page for its results. The first run on the page has no
// faults. settings are for Oncegate.
func begin(t *testing.T, page string, settings ...string) (*world, *book) {
	t.Helper()
	if *minutes > 0 || *recheck != "" {
		t.Skip("not with -minutes or -recheck")
	}
	kafka.RequireTools(t, missing())
	w := build(t, startKafka(t, clusterOptions()), settings...)
	b := newBook(t, page)
	for _, name := range []string{"warming up", noFault} { // the first run is slow, since the JVMs are still compiling
		b.calm = w.runs(t, name, franz, nil, func(s *session) { s.awaitProgress(t.Context(), 200) })
	}
	fmt.Println(b.calm)
	for _, v := range b.calm.pairs {
		mustBeClean(t, v)
	}
	return w, b
}

// noFault is the run in which nothing is broken.
const noFault = "no fault"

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
