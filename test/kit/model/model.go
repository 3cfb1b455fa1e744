// Package model visits all states of a small world. The model checks of the cores use it.
package model

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
)

// Action is one thing that can happen in a world. Do changes that world.
type Action struct {
	Name    string // a format, if there are Args
	Args    []any
	Do      func()
	Harmful bool // the world must be able to get done without it
}

func (a Action) String() string {
	if a.Args == nil {
		return a.Name
	}
	return fmt.Sprintf(a.Name, a.Args...)
}

// Check describes a world of type W.
type Check[W any] struct {
	Start   func() W
	Actions func(W) []Action // what can happen now, always in the same order
	Key     func(W) string   // different for different states
	Fault   func(W) string   // which rule is broken, "" if none is

	// Clone is optional. Without it, each state is reached again from the start, which is slower.
	Clone func(W) W
	// Done is optional. From each state, there must be a way to one that is done. This is only
	// checked if all states were visited.
	Done func(W) bool
	// Most limits the number of states, unless it is 0.
	Most int
}

// Result says what a check has found.
type Result struct {
	States int
	All    bool // there are no other states
	Fault  string
	Story  []string // the actions that lead to the fault
}

func (r Result) String() string {
	switch {
	case r.Fault != "":
		return fmt.Sprintf("after %d states: %s\n  %s", r.States, r.Fault, strings.Join(r.Story, "\n  "))
	case r.All:
		return fmt.Sprintf("all %d states", r.States)
	}
	return fmt.Sprintf("the first %d states", r.States)
}

// state is a state, and the shortest way to it.
type state struct {
	before *state // nil at the start
	action int
	from   []*state // those that lead here without harm
	fine   bool     // it leads to a state that is done
}

// Run visits the states, the nearest ones first. It stops at the first fault.
func (c Check[W]) Run() Result {
	seed := maphash.MakeSeed()
	states, waiting := []*state{{}}, []W{c.Start()}
	seen := map[uint64]*state{maphash.String(seed, c.Key(waiting[0])): states[0]}
	var done []*state
	for i := 0; i < len(states); i++ {
		if c.Most > 0 && len(states) >= c.Most {
			return Result{States: len(states)}
		}
		at := states[i]
		again := func() W { return c.replay(at, nil) }
		if c.Clone != nil {
			w := waiting[0]
			again, waiting = func() W { return c.Clone(w) }, waiting[1:]
		}
		w := again()
		if c.Done != nil && c.Done(w) {
			done = append(done, at)
		}
		for n, a := range c.Actions(w) {
			if n > 0 {
				w = again()
				a = c.Actions(w)[n]
			}
			a.Do()
			if fault := c.Fault(w); fault != "" {
				return c.failed(len(states), fault, &state{before: at, action: n})
			}
			key := maphash.String(seed, c.Key(w))
			to := seen[key]
			if to == nil {
				to = &state{before: at, action: n}
				seen[key], states = to, append(states, to)
				if c.Clone != nil {
					waiting = append(waiting, w)
				}
			}
			if c.Done != nil && !a.Harmful {
				to.from = append(to.from, at)
			}
		}
	}
	if i := stuck(states, done); c.Done != nil && i >= 0 {
		return c.failed(len(states), "somebody waits for ever", states[i])
	}
	return Result{States: len(states), All: true}
}

// stuck returns the index of the first state that leads to none of done, or −1.
func stuck(states, done []*state) int {
	for ; len(done) > 0; done = done[1:] {
		if at := done[0]; !at.fine {
			at.fine, done = true, append(done, at.from...)
		}
	}
	return slices.IndexFunc(states, func(s *state) bool { return !s.fine })
}

// replay returns a new world in a state. It adds the actions to story, unless that is nil.
func (c Check[W]) replay(to *state, story *[]string) W {
	if to.before == nil {
		return c.Start()
	}
	w := c.replay(to.before, story)
	a := c.Actions(w)[to.action]
	if story != nil {
		*story = append(*story, a.String())
	}
	a.Do()
	return w
}

func (c Check[W]) failed(states int, fault string, at *state) Result {
	r := Result{States: states, Fault: fault}
	c.replay(at, &r.Story)
	return r
}
