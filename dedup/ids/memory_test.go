package ids

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/cockroachdb/datadriven"
	"pgregory.net/rapid"
)

// setRules gives m rules such as a=10, for the topics that begin with a, with a window of ten seconds.
func setRules(m *Memory, now int64, rules ...string) {
	var all []Terms
	for _, rule := range rules {
		var seconds int64
		fmt.Sscan(rule[2:], &seconds)
		all = append(all, Terms{ID: uint64(rule[0]), Window: 1000 * seconds})
	}
	m.SetRules(all, func(topic string) int {
		return slices.IndexFunc(rules, func(rule string) bool { return rule[0] == topic[0] || rule[0] == '*' })
	}, now)
}

// memoryDialogue plays the caller of a Memory with room for six ids. Times are in seconds.
type memoryDialogue struct {
	m     *Memory
	now   int64
	words []string // each is an id
}

func (d *memoryDialogue) run(t *testing.T, td *datadriven.TestData) string {
	var words []string
	for _, a := range td.CmdArgs {
		words = append(words, a.String())
	}
	switch td.Cmd {
	case "rules":
		setRules(d.m, d.now, words...)
	case "add", "restore": // ids of a topic; restore does not know its name
		id, name := [16]byte{words[0][0]}, words[0]
		if td.Cmd == "restore" {
			name = ""
		}
		d.m.Meet(id, name, 100_000)
		for _, word := range words[1:] {
			d.words = append(d.words, word)
			d.m.Add(id, parse(word).ID, Place{})
		}
	case "grow": // up to so many ids
		var most int
		fmt.Sscan(words[0], &most)
		d.m.GrowUpTo(most)
	case "admits": // a batch
		var batch []Record
		for _, word := range words {
			batch = append(batch, parse(word))
		}
		table := NewTableIn(d.m)
		return fmt.Sprintf("%t, with room for %d and %.0f%% full\n", table.Admits(batch, 0), d.m.Room(), 100*table.Fill())
	case "at":
		fmt.Sscan(words[0], &d.now)
		d.now *= 1000
	default:
		td.Fatalf(t, "unknown command %s", td.Cmd)
	}
	d.m.Sweep(d.now)
	known := slices.DeleteFunc(slices.Clone(d.words), func(word string) bool { _, ok := d.m.Find(parse(word).ID); return !ok })
	text := strings.TrimSpace("known: "+strings.Join(known, " ")) + "\n"
	for _, s := range d.m.Shares() {
		text += fmt.Sprintf("%c: %d keys, %d dropped, whole since %d\n", rune(s.ID), s.Len(), s.Dropped(), s.CompleteSince()/1000)
	}
	return text
}

// A memory knows the same ids as a plain list, whatever is added and swept, and however the rules change.
func TestMemory(t *testing.T) {
	t.Parallel()
	type stored struct {
		id    ID
		at    Place
		now   int64
		topic byte
	}
	rapid.Check(t, func(rt *rapid.T) {
		room := rapid.IntRange(1, 9).Draw(rt, "room")
		m, now, added := NewMemory(room, 0), int64(0), uint64(0)
		var list []stored
		var rules []string
		ruleOf := func(s stored) int {
			return slices.IndexFunc(rules, func(rule string) bool { return rule[0] == s.topic || rule[0] == '*' })
		}
		for step := range rapid.IntRange(1, 80).Draw(rt, "steps") {
			switch what := rapid.IntRange(0, 9).Draw(rt, "what"); {
			case step == 0 || what == 0:
				rules = rapid.SampledFrom([][]string{{"*=3"}, {"a=9", "*=2"}, {"b=1", "a=5", "*=9"}, {"a=2", "b=7", "*=4"}}).Draw(rt, "rules")
				setRules(m, now, rules...)
			case what < 3:
				m.Sweep(now)
				m.SweepTopics(nil)
				list = slices.DeleteFunc(list, func(s stored) bool { return s.now < now-m.Shares()[ruleOf(s)].Window })
			default:
				now += 1000
				added++
				s := stored{ID{uint64(rapid.Uint32().Draw(rt, "hash")), added}, Place{Offset: int64(step), LongSum: LongSum{byte(step / 20)}}, now, rapid.ByteRange('a', 'c').Draw(rt, "topic")}
				m.SetTime(now)
				m.Meet([16]byte{s.topic}, string(s.topic), 0)
				m.Add([16]byte{s.topic}, s.id, s.at)
				if list = append(list, s); len(list) > room {
					sizes := make([]int, len(rules))
					for _, s := range list {
						sizes[ruleOf(s)]++
					}
					i := slices.IndexFunc(list, func(s stored) bool { return ruleOf(s) == slices.Index(sizes, slices.Max(sizes)) })
					if whole := m.Shares()[ruleOf(list[i])].CompleteSince(); whole < list[i].now {
						rt.Fatalf("whole since %d, but a key of %d was dropped", whole, list[i].now)
					}
					list = slices.Delete(list, i, i+1)
				}
			}
			for _, s := range list {
				if at, ok := m.Find(s.id); !ok || at != s.at {
					rt.Fatalf("%v is at %v, %v", s, at, ok)
				}
			}
			if m.Len() != len(list) {
				rt.Fatalf("%d keys, want %d", m.Len(), len(list))
			}
		}
	})
}

// Growing changes no answer, also for an id with several copies, and after ids were forgotten.
func TestAGrownMemoryEqualsALargeOne(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		most := rapid.IntRange(3, 200).Draw(t, "most")
		grown, large := NewMemory(3, 0), NewMemory(most, 0)
		grown.GrowUpTo(most)
		idOf := func(n uint64) ID { return ID{n * 0x9e3779b97f4a7c15, 1} }
		added := rapid.SliceOfN(rapid.Uint64Range(1, 60), 100, 400).Draw(t, "keys")
		for _, m := range []*Memory{grown, large} {
			setRules(m, 0, "*=10")
			for i, n := range added {
				m.Sweep(int64(i) * 100)
				m.Meet([16]byte{1}, "a", 0)
				m.Add([16]byte{1}, idOf(n), Place{Offset: int64(i), LongSum: LongSum{1}})
			}
		}
		for _, n := range added {
			got, isKnown := grown.Find(idOf(n))
			if want, ok := large.Find(idOf(n)); got != want || isKnown != ok || grown.Dropped() != large.Dropped() {
				t.Fatalf("key %d is at %v, want %v; %d dropped, want %d", n, got, want, grown.Dropped(), large.Dropped())
			}
		}
	})
	if size := IDBytes + unsafe.Sizeof(LongSum{}); size != LongSumIDBytes {
		t.Errorf("a key with its LongSum takes %d bytes", size)
	}
}

func TestMemoryIsSmall(t *testing.T) {
	t.Parallel()
	m := NewMemory(1000, 0)
	if size := len(m.entries)*int(unsafe.Sizeof(entry{})) + 4*len(m.next) + 4*len(m.heads); size > IDBytes*1002 {
		t.Errorf("1000 keys take %d bytes", size)
	}
	// Many slow topics would have a run for each id.
	m = NewMemory(4*maxRuns, 0)
	setRules(m, 0, "*=86400")
	for n := range uint64(m.Room()) {
		id := [16]byte{byte(n % 100)}
		m.SetTime(int64(n / 100 * 1000))
		m.Meet(id, "slow", 0)
		m.Add(id, ID{n * 0x9e3779b97f4a7c15, 1}, Place{})
	}
	if n := len(m.Runs()); n > maxRuns*11/10 {
		t.Errorf("%d runs", n)
	}
}

// A log has an id twice, from before there was a rule. A repeat of either content is a true one.
func TestIDWithTwoContents(t *testing.T) {
	t.Parallel()
	m := NewMemory(4, 0)
	for offset, word := range []string{"a:1", "a:2"} {
		r := parse(word)
		m.Add([16]byte{}, r.ID, r.At(0, int64(offset)))
	}
	for offset, word := range []string{"a:1", "a:2", "a:3"} {
		v := NewTableIn(m).Submit([]Record{parse(word)}, Slot{})
		if refused := v.Refusal != nil; refused != (word == "a:3") || !refused && v.Offset(0, -1) != int64(offset) {
			t.Errorf("%s: %+v", word, v)
		}
	}
}

// BenchmarkFullMemory stores ids when each of them pushes out an old one.
func BenchmarkFullMemory(b *testing.B) {
	const room = 64 << 20 / IDBytes
	for name, table := range map[string]*Table{"window": NewTable(NewWindow(room)), "memory": NewTableIn(NewMemory(room, 0))} {
		batch, n := make([]Record, 100), uint64(0)
		store := func() {
			for i := range batch {
				n++
				mixed := (n*0x9e3779b97f4a7c15 ^ n*0x9e3779b97f4a7c15>>29) * 0xbf58476d1ce4e5b9
				batch[i] = Record{ID: ID{mixed ^ mixed>>32, n}, Fingerprint: n}
			}
			v := table.Submit(batch, Slot{})
			table.Acknowledged(&v, batch, 0)
		}
		b.Run(name, func(b *testing.B) {
			for n < room {
				store()
			}
			b.ReportAllocs()
			for b.Loop() {
				store()
			}
		})
	}
}

// Ids that are read from a log come in any order. The newest ones stay.
func TestIDsInAnyOrder(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		seconds := rapid.SliceOfNDistinct(rapid.Uint64Range(1, 99), 1, 60, rapid.ID).Draw(rt, "seconds")
		m := NewMemory(rapid.IntRange(1, len(seconds)).Draw(rt, "room"), 0)
		for _, at := range seconds {
			m.SetTime(int64(at) * 1000)
			m.Add([16]byte{}, ID{at << 25, 1}, Place{})
		}
		slices.Sort(seconds)
		for i, at := range seconds {
			if _, known := m.Find(ID{at << 25, 1}); known != (i >= len(seconds)-m.Room()) {
				rt.Fatalf("the key of second %d is known: %t", at, known)
			}
		}
	})
}

// Ids with one hash share a chain and a filter. Each must be found until it is forgotten, wherever in
// the chain others are taken out.
func TestIDsWithOneHash(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		seconds := rapid.SliceOfNDistinct(rapid.Uint64Range(1, 99), 1, 30, rapid.ID).Draw(rt, "seconds")
		m := NewMemory(rapid.IntRange(1, len(seconds)).Draw(rt, "room"), 0)
		id := func(at uint64) ID { return ID{at << 57, 1} } // the bits of their filters differ
		for n, at := range seconds {
			m.SetTime(int64(at) * 1000)
			m.Add([16]byte{}, id(at), Place{})
			for i, at := range slices.Sorted(slices.Values(seconds[:n+1])) {
				if _, known := m.Find(id(at)); known != (i > n-m.Room()) {
					rt.Fatalf("after %d keys, that of second %d is known: %t", n+1, at, known)
				}
			}
		}
	})
}

func TestAnIDKnowsTheSecondOfItsRun(t *testing.T) {
	const start = (1<<31 - 2) * 1000 // the seconds outgrow their 31 bits
	m := NewMemory(10*maxRunLen, start)
	setRules(m, start, "*=3600")
	m.Meet([16]byte{1}, "a", 3_600_000)
	timeOf := func(n int) int64 { return start + 1000*int64(n/(2*maxRunLen+1)) }
	for n := range m.Room() {
		m.SetTime(timeOf(n) + 500)
		m.Add([16]byte{1}, ID{uint64(n), 1}, Place{Offset: int64(n)})
	}
	m.SetTime(timeOf(m.Room() / 2))
	for n := range m.Room() {
		if at, storedAt, ok := m.Describe(&Record{ID: ID{uint64(n), 1}}); !ok || at.Offset != int64(n) || storedAt != timeOf(n) {
			t.Fatalf("id %d: %+v, stored at %d, want %d", n, at, storedAt, timeOf(n))
		}
	}
}
