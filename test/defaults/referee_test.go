package defaults

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestHarmOfAContent(t *testing.T) {
	t.Parallel()
	for c, want := range map[content]harm{
		{sent: 3, successes: 3, copies: 3}:            {},
		{sent: 3, successes: 3, copies: 5}:            {duplicates: 2},
		{sent: 3, successes: 3, copies: 1}:            {losses: 2}, // equal messages were taken for retries
		{sent: 3, successes: 2, errors: 1, copies: 2}: {errors: 1},
		{sent: 3, successes: 2, errors: 1, copies: 3}: {errors: 1}, // a message with an error may be stored
		{copies: 1}: {duplicates: 1},
	} {
		if got := c.harm(); got != want {
			t.Errorf("%+v: %v, want %v", c, got, want)
		}
	}
}

func TestJudge(t *testing.T) {
	t.Parallel()
	var patient habits
	impatient, noAcks := habits{impatient: true}, habits{impatient: true, noAcks: true}
	worse := round{through: harm{errors: 3}, twin: harm{errors: 2}}
	better := round{through: harm{errors: 1}, twin: harm{errors: 2}}
	losing := round{through: harm{losses: 1}}
	for _, c := range []struct {
		name   string
		habits habits
		rounds []round
		want   string
	}{
		{"no harm", patient, []round{{}}, passes},
		{"only the twin suffers", patient, []round{{twin: harm{5, 5, 5, 5, 5}}}, passes},
		{"as many duplicates", impatient, []round{{through: harm{duplicates: 2}, twin: harm{duplicates: 2}}}, passes},
		{"one more duplicate", impatient, []round{{through: harm{duplicates: 3}, twin: harm{duplicates: 2}}}, fails},
		{"another round doesn't make up for it", impatient, []round{{twin: harm{duplicates: 9}}, {through: harm{duplicates: 1}}}, fails},
		{"an acknowledged loss, though the twin has more", impatient, []round{{through: harm{losses: 1}, twin: harm{losses: 9}}}, fails},
		{"one more error of a patient library", patient, []round{worse}, fails},
		{"one more error of an impatient library", impatient, []round{worse}, again},
		{"then fewer", impatient, []round{worse, better}, passes},
		{"then one draw", impatient, []round{worse, {}}, again},
		{"then two draws", impatient, []round{worse, {}, {}}, passes},
		{"nearly convicted", impatient, slices.Repeat([]round{worse}, convicting-1), again},
		{"always more errors", impatient, slices.Repeat([]round{worse}, convicting), fails},
		{"more errors in every second round", impatient, slices.Repeat([]round{worse, {}}, convicting), fails},
		{"a loss without acks", noAcks, []round{losing}, again},
		{"always losses without acks", noAcks, slices.Repeat([]round{losing}, convicting), fails},
		{"a fault needs no other round", impatient, []round{{through: harm{duplicates: 1, errors: 1}}}, fails},
		{"errors while Oncegate is down", patient, []round{{down: harm{errors: 9}}}, passes},
		{"a duplicate while Oncegate is down", patient, []round{{down: harm{duplicates: 1}}}, fails},
		{"a loss while Oncegate is down", impatient, []round{{down: harm{losses: 1}}}, fails},
		{"a loss without acks while Oncegate is down", noAcks, []round{{down: harm{losses: 1}}}, passes},
	} {
		if v := (referee{habits: c.habits}).judge(c.rounds); word(v) != c.want {
			t.Errorf("%s: %s %q, want %s", c.name, word(v), v.faults, c.want)
		}
	}
}

const passes, fails, again = "passes", "fails", "again"

func word(v verdict) string {
	switch {
	case v.again:
		return again
	case len(v.faults) > 0:
		return fails
	}
	return passes
}

func TestThoroughJudge(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	quick := referee{reorders: true, away: 70 * ms}
	thorough, faultless, idempotent, long := quick, quick, referee{thorough: true}, quick
	thorough.thorough = true
	faultless.thorough, faultless.faultless = true, true
	long.thorough, long.least = true, 6
	worse := round{through: harm{disorder: 3}}
	better := round{twin: harm{disorder: 1}}
	stale := round{through: harm{stale: 1}}
	longest := func(through, twin time.Duration) round {
		return round{throughWaits: waits{longest: through}, twinWaits: waits{longest: twin}}
	}
	p99 := func(through, twin time.Duration) round {
		return round{throughWaits: waits{p99: through}, twinWaits: waits{p99: twin}}
	}
	leaderOnly := thorough
	leaderOnly.leaderOnly = true
	slowReplicas := func(through time.Duration) round {
		r := longest(through, 300*ms)
		r.replicaWait = time.Second
		return r
	}
	always := func(r round) []round { return slices.Repeat([]round{r}, convicting) }
	for _, c := range []struct {
		name    string
		referee referee
		rounds  []round
		want    string
	}{
		{"one round can't show harm in the second", thorough, []round{{}}, again},
		{"two draws", thorough, []round{{}, {}}, passes},
		{"one better round", thorough, []round{worse, better}, again},
		{"two better rounds", thorough, []round{worse, better, better}, passes},
		{"one worse round after the acquittal", thorough, []round{{}, {}, worse}, passes},
		{"always worse after the acquittal", thorough, append([]round{{}, {}}, always(worse)...), fails},
		{"no acquittal before the situation's last round", long, []round{{}, {}, {}, {}, {}, worse}, again},
		{"worse and better in turns", thorough, slices.Repeat([]round{worse, better}, lasting/2), fails},
		{"in turns, and no worse in all", thorough, slices.Repeat([]round{worse, {twin: harm{disorder: 3}}}, lasting/2), passes},
		{"always a wrong last value", thorough, always(stale), fails},
		{"an idempotent producer's disorder", idempotent, []round{worse}, fails},
		{"an idempotent producer's last value", idempotent, []round{stale}, fails},
		{"disorder while Oncegate is down", thorough, always(round{down: harm{disorder: 1, stale: 1}}), passes},
		{"that of an idempotent producer", idempotent, []round{{down: harm{disorder: 1}}}, fails},
		{"twice the longest wait", thorough, always(longest(600*ms, 300*ms)), passes},
		{"more than twice", thorough, always(longest(601*ms, 300*ms)), fails},
		{"acks=1 waits for the replicas", leaderOnly, always(slowReplicas(2000 * ms)), passes},
		{"but at most twice as long as others", leaderOnly, always(slowReplicas(2001 * ms)), fails},
		{"acks=all has only its own twin", thorough, always(slowReplicas(601 * ms)), fails},
		{"waits too short to compare", thorough, always(longest(90*ms, 5*ms)), passes},
		{"p99 at its bound", faultless, always(p99(264*ms, 80*ms)), passes},
		{"p99 over its bound", faultless, always(p99(265*ms, 80*ms)), fails},
		{"p99 has no bound in a fault", thorough, always(p99(265*ms, 80*ms)), passes},
		{"the short form doesn't judge by time", quick, always(longest(time.Minute, ms)), passes},
	} {
		if v := c.referee.judge(c.rounds); word(v) != c.want {
			t.Errorf("%s: %s %q, want %s", c.name, word(v), v.faults, c.want)
		}
	}
}

// playOut judges runs whose rounds have noise on both sides. extra is added behind Oncegate.
func playOut(r referee, runs, noise int, extra func(n int) int) (convicted, played int) {
	random := rand.New(rand.NewPCG(1, 2))
	for range runs {
		var rounds []round
		v := verdict{again: true}
		for v.again {
			rounds = append(rounds, round{through: harm{losses: extra(len(rounds)) + random.IntN(noise)}, twin: harm{losses: random.IntN(noise)}})
			v = r.judge(rounds)
		}
		convicted += len(v.faults)
		played += len(rounds)
	}
	return convicted, played
}

// Harm in every second round is found, though the rounds between are better as often as worse.
func TestThoroughJudgeAndChance(t *testing.T) {
	t.Parallel()
	quick, thorough := referee{noAcks: true}, referee{noAcks: true, thorough: true}
	for _, noise := range []int{2, 10, 1000} {
		const runs, plantedRuns = 20000, 500
		if convicted, played := playOut(thorough, runs, noise, func(int) int { return 0 }); convicted > runs/2000 || played > 7*runs {
			t.Errorf("noise below %d on both sides: %d of %d runs convict, with %d rounds", noise, convicted, runs, played)
		}
		for first := range 2 {
			planted := func(n int) int { return noise * ((n + first) % 2) }
			if convicted, _ := playOut(thorough, plantedRuns, noise, planted); convicted != plantedRuns {
				t.Errorf("harm above the noise of %d in every second round: only %d of %d runs convict", noise, convicted, plantedRuns)
			}
			if convicted, _ := playOut(quick, plantedRuns, noise, planted); convicted > plantedRuns/2 {
				t.Errorf("the control has failed: the short form convicts in %d of %d runs", convicted, plantedRuns)
			}
		}
	}
}

// Noise alone hardly ever convicts, and costs few rounds. Harm that the twin doesn't have is found.
func TestJudgeAndChance(t *testing.T) {
	t.Parallel()
	const runs = 20000
	try := func(extra, noise int) (convicted, played int) {
		return playOut(referee{noAcks: true}, runs, noise, func(int) int { return extra })
	}
	for _, noise := range []int{2, 10, 1000} {
		if convicted, played := try(0, noise); convicted > runs/2000 || played > 3*runs {
			t.Errorf("noise below %d on both sides: %d of %d runs convict, with %d rounds", noise, convicted, runs, played)
		}
		if convicted, _ := try(noise, noise); convicted != runs {
			t.Errorf("harm above the noise of %d: only %d of %d runs convict", noise, convicted, runs)
		}
	}
}

// If only brokers fail, one harmed message is a fault, however many the twin has.
func TestStrictReferee(t *testing.T) {
	for _, x := range []harm{{duplicates: 1}, {errors: 1}, {disorder: 1}, {stale: 1}, {losses: 1}} {
		rounds := []round{{through: x, twin: x.plus(x)}}
		ref := referee{reorders: true, impatient: true, noAcks: true}
		if v := ref.judge(rounds); len(v.faults) > 0 {
			t.Errorf("control, %v: %v", x, v.faults)
		}
		if ref.strict = true; len(ref.judge(rounds).faults) != 1 {
			t.Errorf("%v: %+v", x, ref.judge(rounds))
		}
	}
}
