package proxytest

import (
	"math/rand/v2"
	"sync"
)

// Dice is a random source for several goroutines.
type Dice struct {
	mu sync.Mutex
	r  *rand.Rand
}

func NewDice(seed uint64) *Dice { return &Dice{r: rand.New(rand.NewPCG(seed, 0))} }

func (d *Dice) Roll(sides int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.r.IntN(sides)
}

func (d *Dice) One(of ...int16) int16 { return of[d.Roll(len(of))] }
