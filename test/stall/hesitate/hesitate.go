//go:build unix

// Package hesitate delays goroutines at random statements, so that others overtake them. The command
// stall puts the calls into a copy of the source.
package hesitate

import (
	"math/rand/v2"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// Setting names the variable with the odds: one of so many statements is delayed when it is first reached.
// Without it, none is.
const Setting = "ONCEGATE_TEST_HESITATE"

// SeedSetting names the variable with the seed. It is that of package dice, which the product must not import.
const SeedSetting = "ONCEGATE_TEST_SEED"

const longest = 30 * time.Millisecond

var (
	odds, _ = strconv.ParseUint(os.Getenv(Setting), 10, 16)
	seed, _ = strconv.ParseUint(os.Getenv(SeedSetting), 10, 64)
	reached [1 << 17]uint32
)

// At is called before a statement. The more often that was reached, the less likely is a delay. So loops stay quick.
//
// The counts need not be exact. A lock or an atomic would hide races from the detector.
//
//go:norace
func At(statement int) {
	if odds == 0 {
		return
	}
	n := &reached[statement%len(reached)]
	if *n++; *n >= 1000 {
		return
	}
	var random rand.PCG
	random.Seed(seed, uint64(statement)<<32|uint64(*n))
	if random.Uint64()%(odds*uint64(1+*n/3)) == 0 {
		// In a bubble of testing/synctest, time.Sleep would never end while another goroutine waits for our lock.
		delay := unix.NsecToTimeval(int64(random.Uint64() % uint64(longest)))
		unix.Select(0, nil, nil, nil, &delay)
	}
}
