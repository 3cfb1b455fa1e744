package reach

import (
	"maps"
	"slices"
	"testing"
)

// world plays the monitor and the network. An attempt takes no time.
type world struct {
	*Table
	t        *testing.T
	now      int64
	isDead   map[string]bool
	isProxy  bool             // a dead address accepts connections, and closes them
	lifetime int64            // after which the other side closes a connection; 0 for never
	open     map[string]int64 // since when
	attempts map[string]int
}

// newWorld has the brokers a, b and c behind the bootstrap address "kafka".
func newWorld(t *testing.T) *world {
	w := &world{t: t, now: 1, isDead: map[string]bool{}, open: map[string]int64{}, attempts: map[string]int{}}
	w.Table = New([]string{"kafka"}, func(below int64) int64 { return below / 2 })
	w.SetBrokers([]string{"a", "b", "c"})
	return w
}

func (w *world) end(name string) {
	delete(w.open, name)
	w.Ended(name, w.now)
}

func (w *world) kill(names ...string) {
	for _, name := range names {
		w.isDead[name] = true
		if w.open[name] != 0 {
			w.end(name)
		}
	}
	clear(w.attempts)
}

// step does what Plan says. It returns false if that was nothing.
func (w *world) step() (next int64, isBusy bool) {
	watched, next := w.Plan(w.now)
	for name, since := range w.open {
		if !slices.Contains(watched, name) || w.lifetime > 0 && w.now >= since+w.lifetime {
			w.end(name)
			return 0, true
		}
		if w.lifetime > 0 && (next == 0 || since+w.lifetime < next) {
			next = since + w.lifetime
		}
	}
	for _, name := range watched {
		if w.open[name] != 0 {
			continue
		}
		isBusy = true
		w.attempts[name]++
		if w.isDead[name] && w.isProxy {
			w.Reached(name, w.now)
			w.HungUp(name, w.now)
			w.Ended(name, w.now)
			continue
		}
		if w.isDead[name] {
			w.Failed(name, w.now, w.now)
			w.Ended(name, w.now)
			continue
		}
		w.Reached(name, w.now)
		w.Opened(name, w.now)
		w.open[name] = w.now
	}
	return next, isBusy
}

// run lets some time pass. It plans only when Plan has asked for that.
func (w *world) run(d int64) {
	end := w.now + d
	for range 100_000 {
		next, isBusy := w.step()
		switch {
		case isBusy:
		case next == 0 || next > end:
			w.now = end
			return
		default:
			w.now = next
		}
	}
	w.t.Fatal("the watches spin")
}

func (w *world) expect(down string, isAllDown bool, open ...string) {
	w.t.Helper()
	gotDown := ""
	for _, name := range []string{"a", "b", "c"} {
		if w.IsDown(name) {
			gotDown += name
		}
	}
	gotOpen := slices.Sorted(maps.Keys(w.open))
	if gotDown != down || w.IsAllDown() != isAllDown || !slices.Equal(gotOpen, open) {
		w.t.Errorf("down: %q, all: %t, open: %v; want %q, %t, %v", gotDown, w.IsAllDown(), gotOpen, down, isAllDown, open)
	}
}

func (w *world) expectAttempts(name string, least, most int) {
	w.t.Helper()
	if n := w.attempts[name]; n < least || n > most {
		w.t.Errorf("%d attempts at %s, want %d to %d", n, name, least, most)
	}
}

func TestHealthyBrokersCostOneConnectionIfUsed(t *testing.T) {
	w := newWorld(t)
	w.Used("kafka") // another name of some broker
	w.Used("b")
	w.run(3600 * second)
	w.expect("", false, "b")
	if len(w.attempts) != 1 || w.attempts["b"] != 1 {
		t.Errorf("attempts: %v", w.attempts)
	}
}

func TestOneBrokerDiesAndReturns(t *testing.T) {
	w := newWorld(t)
	w.Used("b")
	w.run(second)
	w.kill("b")
	w.run(0)
	w.expect("b", false, "kafka")
	w.run(100 * second)
	w.expect("b", false)
	w.expectAttempts("b", 50, 100)
	w.expectAttempts("kafka", 1, 1)
	w.expectAttempts("a", 0, 0)
	if w.HasLostBrokerSince(2*second) || !w.HasLostBrokerSince(second/2) {
		t.Error("the time of the loss is wrong")
	}
	clear(w.isDead)
	w.run(longestPause * 3 / 2)
	w.expect("", false, "b")
}

func TestABrokerThatStandsStillIsNotDown(t *testing.T) {
	w := newWorld(t)
	w.Used("b")
	w.run(second)
	w.TimedOut("b", w.now, w.now)
	w.run(100 * second)
	w.expect("", false, "b")
	w.isDead["a"] = true // the control has no watch that shows it alive
	w.TimedOut("a", w.now, w.now)
	w.expect("a", false, "b")
	w.kill("b") // TCP's keepalive has ended its watch
	w.TimedOut("b", w.now, w.now)
	w.expect("ab", false)
}

func TestAllBrokersDieBeforeTheFirstClient(t *testing.T) {
	w := newWorld(t)
	w.kill("kafka", "a", "b", "c")
	w.Doubt(w.now)
	w.run(0)
	w.expect("abc", true)
	w.run(100 * second)
	w.expectAttempts("a", 50, 100)
	w.expectAttempts("kafka", 10, 25)
	clear(w.isDead)
	w.run(longestPause * 3 / 2)
	w.expect("", false)
}

func TestTheBootstrapAddressReturnsAlone(t *testing.T) {
	w := newWorld(t)
	w.kill("kafka", "a", "b", "c")
	w.Doubt(w.now)
	w.run(100 * second)
	w.isDead["kafka"] = false
	w.run(aliasPause * 3 / 2)
	w.expect("abc", false)
	if !w.AreBrokersDown() {
		t.Error("a client could be connected")
	}
	w.SetBrokers([]string{"d"})
	clear(w.attempts)
	w.run(100 * second)
	w.expect("", false)
	w.expectAttempts("a", 0, 0)
}

func TestKafkaIsDownAtTheStart(t *testing.T) {
	w := newWorld(t)
	w.SetBrokers(nil)
	w.kill("kafka")
	w.Failed("kafka", w.now, w.now)
	w.run(100 * second)
	w.expect("", true)
	clear(w.isDead)
	w.run(longestPause * 3 / 2)
	w.expect("", false)
}

func TestAnOutdatedBootstrapAddressIsLeftAlone(t *testing.T) {
	w := newWorld(t)
	w.kill("kafka")
	w.Failed("kafka", w.now, w.now)
	w.run(100 * second)
	w.expect("", false)
	w.expectAttempts("kafka", 0, 0)
}

func TestTheAttemptsOfOthersReplaceWatches(t *testing.T) {
	w := newWorld(t)
	w.kill("a")
	w.Failed("a", w.now, w.now)
	w.run(10 * second)
	clear(w.attempts)
	for range 100 {
		w.Failed("a", w.now, w.now)
		w.run(second / 2)
	}
	w.expectAttempts("a", 0, 0)
	w.Reached("a", w.now)
	w.expect("", false)
}

// The machine has vanished, so the open watch gets no sign.
func TestAFailedAttemptOutweighsAnOpenWatch(t *testing.T) {
	w := newWorld(t)
	w.Used("a")
	w.run(second)
	w.isDead["a"] = true
	w.Failed("a", w.now, w.now)
	w.run(10 * second)
	w.expect("a", false)
	clear(w.isDead)
	w.run(longestPause * 3 / 2)
	w.expect("", false, "a")
}

func TestALateFailureDoesNotCount(t *testing.T) {
	w := newWorld(t)
	w.Reached("a", 2*second)
	w.Failed("a", second, 11*second)
	w.expect("", false)
}

func TestALoadBalancerThatClosesIdleConnectionsGetsFew(t *testing.T) {
	for _, lifetime := range []int64{1, 5 * second} {
		w := newWorld(t)
		w.lifetime = lifetime
		w.Used("a")
		w.run(600 * second)
		clear(w.attempts)
		w.run(600 * second)
		w.expectAttempts("a", 5, 10)
	}
}

// Kafka closes an idle connection after ten minutes.
func TestASteadyWatchIsReplacedAtOnce(t *testing.T) {
	w := newWorld(t)
	w.lifetime = 600 * second
	w.Used("a")
	w.run(20 * w.lifetime)
	w.expect("", false, "a")
	w.expectAttempts("a", 21, 21)
}

func TestOnlyAWatchBringsBackAnAddressThatHangsUp(t *testing.T) {
	w := newWorld(t)
	w.isProxy = true
	w.Used("b")
	w.run(second)
	w.kill("kafka", "b")
	w.run(100 * second)
	w.Reached("b", w.now) // a writer's connection
	w.expect("b", false)
	w.expectAttempts("b", 50, 100)
	w.expectAttempts("kafka", 10, 25)
	clear(w.isDead)
	w.run(aliasPause * 3 / 2)
	w.expect("", false, "b")
	if w.IsDown("kafka") {
		t.Error("the bootstrap address stays down")
	}
}

func TestASuspectedAddressIsWatchedForAMoment(t *testing.T) {
	w := newWorld(t)
	w.isProxy = true
	w.kill("b")
	w.Suspect("a", w.now)
	w.Suspect("b", w.now)
	w.run(100 * second)
	w.expect("b", false)
	w.expectAttempts("a", 1, 1)
}
