package kafka

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/socket/faults"
)

// Plan parses a fault plan; see parsePlan. The test fails if the plan is not valid.
func Plan(tb testing.TB, text string) *faults.Plan {
	tb.Helper()
	p, err := parsePlan(text)
	if err != nil {
		tb.Fatal(err)
	}
	return p
}

// parsePlan reads a plan from a text of the form
//
//	seed=7 limit=40 delay=20ms lose-ack=0.1 cut-after=0.02
//
// Each kind of fault has a probability for each request. The limit applies to all
// faults together; without it, their number is not limited. The delay is for DelayAck.
func parsePlan(text string) (*faults.Plan, error) {
	p := &faults.Plan{Odds: make(map[faults.Kind]float64)}
	kinds := faults.Kinds()
	var sum float64
	var err error
	for field := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(field, "=")
		kind := slices.IndexFunc(kinds, func(k faults.Kind) bool { return k.String() == name })
		switch {
		case name == "seed":
			p.Seed, err = strconv.ParseUint(value, 10, 64)
		case name == "limit":
			p.Limit, err = strconv.Atoi(value)
		case name == "delay":
			p.Delay, err = time.ParseDuration(value)
		case kind >= 0:
			p.Odds[kinds[kind]], err = odds(value)
			sum += p.Odds[kinds[kind]]
		default:
			err = fmt.Errorf("unknown name: use seed, limit, delay or one of %v", kinds)
		}
		if err != nil {
			return nil, fmt.Errorf("fault plan %q: %s: %w", text, field, err)
		}
	}
	if sum > 1 {
		return nil, fmt.Errorf("fault plan %q: the odds add up to more than 1", text)
	}
	if p.Odds[faults.DelayAck] > 0 && p.Delay <= 0 {
		return nil, fmt.Errorf("fault plan %q: %v without a delay", text, faults.DelayAck)
	}
	return p, nil
}

func odds(value string) (float64, error) {
	v, err := strconv.ParseFloat(value, 64)
	if err == nil && !(v >= 0 && v <= 1) {
		err = errors.New("the odds must be between 0 and 1")
	}
	return v, err
}
