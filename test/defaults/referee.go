package defaults

import "fmt"

// content counts what has become of the messages with one key and value.
type content struct {
	sent      int
	successes int
	errors    int
	copies    int // in the log
}

// harm is what a producer has suffered, in messages.
type harm struct {
	duplicates int // copies that nobody has meant
	losses     int // successes without a copy
	errors     int
}

func (c content) harm() harm {
	return harm{duplicates: max(0, c.copies-c.sent), losses: max(0, c.successes-c.copies), errors: c.errors}
}

func (h harm) plus(o harm) harm {
	return harm{h.duplicates + o.duplicates, h.losses + o.losses, h.errors + o.errors}
}

func (h harm) String() string {
	return fmt.Sprintf("%d duplicates, %d losses, %d errors", h.duplicates, h.losses, h.errors)
}

// habits are the defaults of a library that leave some of its harm to chance, even with Kafka alone.
type habits struct {
	// impatient: it gives up within seconds. So its errors depend on how soon it hears of a new leader.
	impatient bool
	// noAcks: it asks for no answer. So it loses what it writes to a former leader or a closed connection.
	noAcks bool
}

// round is what one fault has done to a producer behind Oncegate, and to its twin.
type round struct {
	through, twin harm
	// down is further harm of the producer behind Oncegate. It is that of the messages from a
	// shutdown of Oncegate until the producer has recovered.
	down harm
}

// counted returns the harm behind Oncegate that the referee counts. While Oncegate is down, errors
// are excused. So are the losses of a library that never learns of them.
func (r round) counted(h habits) harm {
	down := r.down
	down.errors = 0
	if h.noAcks {
		down.losses = 0
	}
	return r.through.plus(down)
}

const (
	// convicting is how often harm that depends on chance must be worse than the twin's, and never
	// better. If Oncegate makes no difference, that happens in at most one of 4,096 cases.
	convicting = 12
	// acquitting is the number of draws in a row that end a suspicion.
	acquitting = 2
)

// verdict is the referee's word on the rounds so far.
type verdict struct {
	faults []string
	again  bool // only another round can tell harm from bad luck
}

// judge compares a producer behind Oncegate with its twin.
//
// Where harm doesn't depend on chance, one round that is worse than the twin's is a fault. An
// acknowledged message that is lost is a fault even if the twin has lost more. Harm that depends on
// chance gets a sign test, with as many rounds as that needs.
func judge(h habits, rounds []round) (v verdict) {
	measures := []struct {
		name     string
		of       func(harm) int
		byChance bool
		never    bool
	}{
		{name: "duplicates", of: func(x harm) int { return x.duplicates }, byChance: h.noAcks},
		{name: "losses", of: func(x harm) int { return x.losses }, byChance: h.noAcks, never: !h.noAcks},
		{name: "errors", of: func(x harm) int { return x.errors }, byChance: h.impatient},
	}
	for _, m := range measures {
		var worse, better, draws int // draws since the last round that was worse
		for i, r := range rounds {
			through, twin := m.of(r.counted(h)), m.of(r.twin)
			switch {
			case !m.byChance && (through > twin || m.never && through > 0):
				v.faults = append(v.faults, fmt.Sprintf("round %d: %d %s through Oncegate, %d with Kafka alone", i+1, through, m.name, twin))
			case through > twin:
				worse, draws = worse+1, 0
			case through < twin:
				better++
			default:
				draws++
			}
		}
		switch {
		case worse == 0 || better > 0:
		case worse >= convicting:
			v.faults = append(v.faults, fmt.Sprintf("more %s through Oncegate than with Kafka alone in %d of %d rounds, and fewer in none", m.name, worse, len(rounds)))
		case draws < acquitting:
			v.again = true
		}
	}
	v.again = v.again && len(v.faults) == 0
	return v
}
