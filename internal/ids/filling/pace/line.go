package pace

import "slices"

// Line gives a few places to many who wait. There is one more for those in a hurry, since the others may be slow to leave.
type Line struct {
	taken   int
	waiting []*Waiter
}

// Waiter waits for a place.
type Waiter struct {
	Since     int64 // the lowest goes first; among equals, the one that has come first
	IsInHurry bool  // it goes before all others; this may be set while it waits
	Admit     func()
}

func (w *Waiter) goesBefore(other *Waiter) bool {
	if w.IsInHurry != other.IsInHurry {
		return w.IsInHurry
	}
	return w.Since < other.Since
}

// Join adds a waiter.
func (l *Line) Join(w *Waiter) { l.waiting = append(l.waiting, w) }

// Leave removes a waiter, or frees its place if it has got one.
func (l *Line) Leave(w *Waiter) {
	if i := slices.Index(l.waiting, w); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	} else {
		l.taken--
	}
}

// Next returns the waiter that gets one of so many places now, or nil. It must be called after each change.
func (l *Line) Next(places int) *Waiter {
	if len(l.waiting) == 0 {
		return nil
	}
	first := 0
	for i, w := range l.waiting {
		if w.goesBefore(l.waiting[first]) {
			first = i
		}
	}
	w := l.waiting[first]
	if w.IsInHurry {
		places++
	}
	if l.taken >= places {
		return nil
	}
	l.waiting = slices.Delete(l.waiting, first, first+1)
	l.taken++
	return w
}
