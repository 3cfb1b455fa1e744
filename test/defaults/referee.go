package defaults

import (
	"fmt"
	"time"
)

// habits are the defaults of a library that leave some of its harm to chance, even with Kafka alone.
type habits struct {
	// impatient: it gives up within seconds. So its errors depend on how soon it hears of a new leader.
	impatient bool
	// noAcks: it asks for no answer. So it loses what it writes to a former leader or a closed connection.
	noAcks bool
	// reorders: it is not idempotent. So a retry may land behind later messages.
	reorders bool
	// leaderOnly: it uses acks=1. So it waits for the replicas only behind Oncegate (RAISE_ACKS).
	leaderOnly bool
}

// round is what one fault has done to a producer behind Oncegate, and to its twin.
type round struct {
	through, twin harm
	// down is further harm of the producer behind Oncegate. It is that of the messages from a
	// shutdown of Oncegate until the producer has recovered. Their waits don't count.
	down                    harm
	throughWaits, twinWaits waits
	// replicaWait is the median of the longest waits of the twins with acks=all; 0 unless leaders have moved.
	// After an election, the followers take about a second until they fetch from the new leader.
	replicaWait time.Duration
}

// counted returns the harm behind Oncegate that the referee counts. While Oncegate is down, errors
// are excused. So are the losses of a library that never learns of them, and the order of one that
// doesn't keep it when it retries.
func (r round) counted(h habits) harm {
	down := r.down
	down.errors = 0
	if h.noAcks {
		down.losses = 0
	}
	if h.reorders {
		down.disorder, down.stale = 0, 0
	}
	return r.through.plus(down)
}

const (
	// convicting is how often harm that depends on chance must be worse than the twin's, and never
	// better. If Oncegate makes no difference, that happens in at most one of 4,096 cases.
	convicting = 12
	// acquitting is the number of rounds in a row that end a suspicion, if none of them is worse.
	acquitting = 2
	// lasting is the number of rounds after which a suspicion that has not ended is a fault. If
	// Oncegate makes no difference, that happens in at most one of 9,000 cases.
	lasting = 44
	// noticeable is the least that a twin's longest wait counts as. Below it, the scheduler decides.
	noticeable = 50 * time.Millisecond
)

// referee compares a producer behind Oncegate with its twin.
type referee struct {
	habits
	// thorough: it judges waits too, and one better round doesn't end a suspicion. That takes more
	// rounds, and a machine that is not too busy.
	thorough bool
	// strict: the producer must suffer no harm at all, whatever its twin does.
	strict    bool
	least     int           // rounds before a suspicion can end
	faultless bool          // see situation
	away      time.Duration // a round trip to Kafka
}

// verdict is the referee's word on the rounds so far.
type verdict struct {
	faults []string
	again  bool // only another round can tell harm from bad luck
}

// judge returns the verdict on the rounds so far.
//
// A strict referee allows no harm. For the others, the twin is the measure.
// Where harm doesn't depend on chance, one round that is worse than the twin's is a fault. An
// acknowledged message that is lost is a fault even if the twin has lost more. Harm that depends on
// chance is judged by weigh, with as many rounds as that needs. Waits always depend on chance.
func (ref referee) judge(rounds []round) (v verdict) {
	for _, m := range []struct {
		name     string
		of       func(harm) int
		byChance bool
		never    bool
	}{
		{name: "duplicates", of: func(x harm) int { return x.duplicates }, byChance: ref.noAcks},
		{name: "losses", of: func(x harm) int { return x.losses }, byChance: ref.noAcks, never: !ref.noAcks},
		{name: "errors", of: func(x harm) int { return x.errors }, byChance: ref.impatient},
		{name: "records out of order", of: func(x harm) int { return x.disorder }, byChance: ref.reorders},
		{name: "wrong last values", of: func(x harm) int { return x.stale }, byChance: ref.reorders},
	} {
		excess := make([]int, len(rounds))
		for i, r := range rounds {
			through, twin := m.of(r.counted(ref.habits)), m.of(r.twin)
			excess[i] = through - twin
			if ref.strict && through > 0 || !m.byChance && (through > twin || m.never && through > 0) {
				v.faults = append(v.faults, fmt.Sprintf("round %d: %d %s through Oncegate, %d with Kafka alone", i+1, through, m.name, twin))
			}
		}
		if m.byChance && !ref.strict {
			ref.weigh(&v, "more "+m.name+" through Oncegate than with Kafka alone", excess)
		}
	}
	if ref.thorough {
		ref.judgeWaits(&v, rounds)
	}
	v.again = v.again && len(v.faults) == 0
	return v
}

// judgeWaits allows twice the twin's longest wait. Without a fault, the p99 may be the twin's plus
// two round trips, plus a fifth, and the median the twin's plus a fifth.
// A twin with acks=1 counts as if it had waited for the replicas, too.
func (ref referee) judgeWaits(v *verdict, rounds []round) {
	twice := func(wait time.Duration) time.Duration { return 2 * max(wait, noticeable) }
	bound := func(wait time.Duration) time.Duration { return (wait + 2*ref.away) * 6 / 5 }
	nearly := func(wait time.Duration) time.Duration { return max(wait, noticeable) * 6 / 5 }
	var longest, p99, median []int
	for _, r := range rounds {
		alone := r.twinWaits.longest
		if ref.leaderOnly {
			alone = max(alone, r.replicaWait)
		}
		longest = append(longest, beyond(twice, r.throughWaits.longest, alone))
		p99 = append(p99, beyond(bound, r.throughWaits.p99, r.twinWaits.p99))
		median = append(median, beyond(nearly, r.throughWaits.median, r.twinWaits.median))
	}
	ref.weigh(v, "the longest wait through Oncegate is over twice that with Kafka alone", longest)
	if ref.faultless {
		ref.weigh(v, "the p99 wait through Oncegate is over its bound", p99)
		ref.weigh(v, "the median wait through Oncegate is over a fifth longer", median)
	}
}

// beyond returns how many milliseconds longer the wait through Oncegate is. It returns 0 if each
// wait is within what the other allows.
func beyond(allows func(time.Duration) time.Duration, through, twin time.Duration) int {
	if through <= allows(twin) && twin <= allows(through) {
		return 0
	}
	return int((through - twin).Milliseconds())
}

// weigh judges harm that depends on chance. excess has for each round how much more of it there was
// behind Oncegate.
//
// Many worse rounds and no better one are a fault. For the thorough referee, so is a suspicion that
// doesn't end, unless the better rounds make up for the others. Harm in every second round never
// lets it end. A suspicion that has ended asks for no more rounds, or some would always be open.
func (ref referee) weigh(v *verdict, charge string, excess []int) {
	var worse, better, sum int
	var quiet int // rounds since the last one that was worse
	ended := false
	for i, e := range excess {
		quiet++
		sum += e
		if e > 0 {
			worse, quiet = worse+1, 0
		} else if e < 0 {
			better++
		}
		ended = ended || quiet >= acquitting && i+1 >= ref.least
	}
	if !ref.thorough {
		ended = worse == 0 || better > 0 || quiet >= acquitting
	}
	lasted := !ended && len(excess) >= ref.least+lasting
	switch {
	case worse >= convicting && better == 0, lasted && sum > 0:
		v.faults = append(v.faults, fmt.Sprintf("%s in %d of %d rounds, and the reverse in %d", charge, worse, len(excess), better))
	case !ended && !lasted:
		v.again = true
	}
}
