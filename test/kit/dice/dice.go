// Package dice gives tests random numbers that can be drawn again.
package dice

import (
	"hash/fnv"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"
)

// Variable names the seed. Without it, each run has another one.
const Variable = "ONCEGATE_TEST_SEED"

// Dice is a random source for several goroutines.
type Dice struct {
	mu sync.Mutex
	r  *rand.Rand
}

// New returns dice for a test, and logs their seed. The numbers also depend on the test's name, and on
// nothing else. So a subtest gets the same ones when it runs alone.
func New(tb testing.TB) *Dice {
	tb.Helper()
	seed, err := Seed()
	if err != nil {
		tb.Fatalf("%s: %v", Variable, err)
	}
	tb.Logf("to draw the same numbers again, set %s=%d", Variable, seed)
	return Named(seed, tb.Name())
}

// Named returns the dice of a seed for one name.
func Named(seed uint64, name string) *Dice {
	sum := fnv.New64a()
	sum.Write([]byte(name))
	return Fixed(seed ^ sum.Sum64())
}

// Seed returns the seed of this process.
var Seed = sync.OnceValues(func() (uint64, error) {
	if text := os.Getenv(Variable); text != "" {
		return strconv.ParseUint(text, 10, 64)
	}
	return rand.Uint64N(1e9), nil
})

// Fixed returns dice that are the same in every run.
func Fixed(seed uint64) *Dice { return &Dice{r: rand.New(rand.NewPCG(seed, 0))} }

// Split returns dice for one goroutine. What it draws then doesn't depend on the pace of the others.
func (d *Dice) Split() *Dice {
	d.mu.Lock()
	defer d.mu.Unlock()
	return Fixed(d.r.Uint64())
}

// Roll returns a number from 0 to sides−1.
func (d *Dice) Roll(sides int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.r.IntN(sides)
}

// Duration returns a time below limit.
func (d *Dice) Duration(limit time.Duration) time.Duration { return time.Duration(d.Roll(int(limit))) }

// One returns one of some error codes.
func (d *Dice) One(of ...int16) int16 { return of[d.Roll(len(of))] }
