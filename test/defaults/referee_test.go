package defaults

import (
	"math/rand/v2"
	"slices"
	"testing"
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
	const passes, fails, again = "passes", "fails", "again"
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
		{"only the twin suffers", patient, []round{{twin: harm{5, 5, 5}}}, passes},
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
		v, got := judge(c.habits, c.rounds), passes
		if v.again {
			got = again
		} else if len(v.faults) > 0 {
			got = fails
		}
		if got != c.want {
			t.Errorf("%s: %s %q, want %s", c.name, got, v.faults, c.want)
		}
	}
}

// Noise alone hardly ever convicts, and costs few rounds. Harm that the twin doesn't have is found.
func TestJudgeAndChance(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	const runs = 20000
	try := func(extra, noise int) (convicted, played int) {
		for range runs {
			var rounds []round
			v := verdict{again: true}
			for v.again {
				rounds = append(rounds, round{through: harm{losses: extra + random.IntN(noise)}, twin: harm{losses: random.IntN(noise)}})
				v = judge(habits{noAcks: true}, rounds)
			}
			convicted += len(v.faults)
			played += len(rounds)
		}
		return convicted, played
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
