package refill

import "testing"

// afterLosses returns the epoch after so many losses.
func afterLosses(n uint64) Epoch { return Epoch{Number: n, Losses: n} }

func TestWhenAllWritesWait(t *testing.T) {
	var g Gap
	expect := func(what string, now int64, want bool) {
		t.Helper()
		if g.Holds(Terms{}, now) != want || g.Holds(Terms{Observes: true}, now) {
			t.Errorf("%s: the gap is %+v", what, g)
		}
	}
	g.Meet(afterLosses(1), 0)
	expect("at first", MaxWait-1, true)
	g.Meet(afterLosses(1), MaxWait)
	expect("too long", MaxWait, false)
	g.Meet(afterLosses(2), 50_000)
	g.Close(afterLosses(1))
	g.Fail(afterLosses(1), false, false)
	g.Join(afterLosses(1), 0)
	expect("after the news of an earlier epoch", 50_000, true)
	g.Join(afterLosses(2), 50_000-MaxWait)
	expect("another has read for too long", 50_000, false)
	g.Meet(afterLosses(3), 60_000)
	g.Fail(afterLosses(3), false, false)
	expect("stopped", 60_000, false)
	g.Meet(afterLosses(4), 60_000)
	g.Close(afterLosses(4))
	expect("closed", 60_000, false)
	g = NewGap(NeverKnown)
	g.Meet(afterLosses(4), 0)
	expect("ids that were never known", MaxStall-1, true)
	expect("and a moment later", MaxStall, false)
}

// Each story begins with a start. Its events are letters.
func TestWritesAwaitOnlyLostIDs(t *testing.T) {
	for _, c := range []struct {
		what, events string
		awaits       bool
	}{
		{"the store has not been asked", "", true},
		{"an empty store", "L", true},
		{"bookmarks are there", "U", true},
		{"an upgrade", "N", false},
		{"all is read", "Lc", false},
		{"a loss", "Ucl", true},
		{"an outage", "Uco", true},
		{"an outage during an upgrade's reading", "No", false},
		{"a loss during an upgrade's reading", "Nl", true},
		{"only the first gap is explained", "NclN", true},
		{"the masters are met before the store is asked", "lN", false},
		{"the rule changes twice while ids are lost", "UclrrN", true},
		{"the rule changes while nothing is lost", "Ucr", false},
		{"the rule changes during an upgrade's reading", "Nr", false},
		{"the rule changes at a start", "UrN", false},
		{"an election while ids are lost", "Le", true},
		{"an election before the store is asked", "e", true},
		{"an election while nothing shows a loss", "Ue", false},
		{"the same, with many records unread", "UE", true},
		{"the store has their ids", "Ux", false},
		{"that does not excuse a loss", "Uclx", true},
		{"an unused topic has filled half of the store", "Lp", false},
		{"its last records are unread in a store that is half full", "Up", true},
		{"a right or room is lacking", "Lf", false},
		{"a cluster has grown", "Uclg", false},
	} {
		var g Gap
		epoch := afterLosses(1)
		g.Meet(epoch, 0)
		for _, event := range c.events {
			switch event {
			case 'L', 'U', 'N':
				g.Explain(epoch, map[rune]Cause{'L': Lost, 'U': Unsure, 'N': NeverKnown}[event])
			case 'c':
				g.Close(epoch)
			case 'l':
				epoch = Epoch{epoch.Number + 1, epoch.Losses + 1}
			case 'o':
				epoch.Number++
			case 'r':
				g = g.Successor()
			case 'e', 'E', 'f':
				g.Fail(epoch, event != 'f', event == 'E')
			case 'p':
				g.Park(epoch)
			case 'x':
				g.Excuse(epoch)
			case 'g':
				g.NoteResharding()
			}
			g.Meet(epoch, 0)
		}
		if g.AwaitsLost(Terms{}) != c.awaits || g.AwaitsLost(Terms{Observes: true}) || g.AwaitsLost(Terms{Forwards: true}) {
			t.Errorf("%s: the gap is %+v", c.what, g)
		}
	}
}

func TestCauses(t *testing.T) {
	const hourAgo, now = 1_000_000, 4_600_000
	for what, c := range map[string]struct{ got, want Cause }{
		"a store with bookmarks":              {CauseInStore(false, hourAgo, now), Unsure},
		"an empty store":                      {CauseInStore(true, now, now), Lost},
		"a store of an earlier release":       {CauseInStore(true, now, hourAgo), NeverKnown},
		"a store that was emptied long ago":   {CauseInStore(true, hourAgo+2000, hourAgo), Lost},
		"an empty memory":                     {CauseInMemory(now, now, now), Lost},
		"a memory with a hole":                {CauseInMemory(hourAgo+1, hourAgo, now), Lost},
		"a memory with all ids of a new rule": {CauseInMemory(hourAgo, hourAgo+1, now), NeverKnown},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %d, want %d", what, c.got, c.want)
		}
	}
}
