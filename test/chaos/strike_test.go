package chaos

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

const (
	sigStop = syscall.SIGSTOP
	sigCont = syscall.SIGCONT
)

// How long things stay broken: longer than clients wait for an answer.
const (
	pauseTime  = responseTimeout + 300*time.Millisecond
	silentTime = responseTimeout + 400*time.Millisecond
	slowLag    = responseTimeout * 6 / 5 // each answer comes after its client has given up
	slowTime   = 2 * responseTimeout
	// exileTime is how long a controller is cut off. After that time there is another one.
	exileTime = 3500 * time.Millisecond
)

// strike makes one fault happen, at the given broker. It calls release when the fault has
// begun, and returns when it is over.
func (w *world) strike(t *testing.T, c cell, broker int32, random *rand.Rand, release func()) {
	t.Helper()
	switch c.kind {
	case cut, reset, halfOpen:
		how := map[kind]faults.Break{cut: faults.Cut, reset: faults.Reset, halfOpen: faults.HalfOpen}[c.kind]
		if c.target == clientConnection || c.target == sidecar {
			w.settle()
		}
		for _, p := range w.proxiesOf(c.target, broker) {
			p.Break(how)
		}
		for _, p := range w.allFar() {
			p.Resume()
		}
		release()
		if c.kind == halfOpen {
			time.Sleep(silentTime)
		}
	case slow:
		for _, p := range w.proxiesOf(c.target, broker) {
			p.SetLag(slowLag)
			defer p.SetLag(0)
		}
		release()
		time.Sleep(slowTime)
	case oneWay:
		// Drop the packets of one direction, which is chosen at random.
		dropPackets(t, w.rules(c.target, broker, random.IntN(2) == 0))
		release()
		if c.target == controller {
			time.Sleep(exileTime)
		} else {
			time.Sleep(silentTime)
		}
		dropNothing(t)
	case pause:
		w.pause(c.target, broker, release)
	case kill:
		w.kill(t, c.target, broker, release)
	}
}

// settle holds back the brokers' answers until the clients have all of Oncegate's answers.
// So a strike loses no answer that a client's side has acknowledged, except those that are
// held for the strike itself.
func (w *world) settle() {
	for _, p := range w.allFar() {
		p.Pause()
	}
	answers := func() (n int64) {
		for _, p := range w.allNear() {
			n += p.Answers()
		}
		return n
	}
	for before, rounds := int64(-1), 0; before != answers() && rounds < 20; rounds++ {
		before = answers()
		time.Sleep(2 * tick)
	}
}

// proxiesOf returns the proxies on a target's connections.
func (w *world) proxiesOf(of target, broker int32) []*faults.Proxy {
	switch of {
	case clientConnection:
		return w.nearOf(broker)
	case sidecar:
		return append(w.allNear(), w.allFar()...)
	case oneBroker:
		return []*faults.Proxy{w.far[broker]}
	case allBrokers:
		return w.allFar()
	}
	panic(fmt.Sprint("chaos: no connections of a ", of))
}

// brokersOf returns the brokers that belong to a target.
func (w *world) brokersOf(of target, broker int32) []*kafka.Broker {
	if of == allBrokers {
		return w.cluster.Brokers()
	}
	return []*kafka.Broker{w.cluster.Broker(broker)}
}

func (w *world) pause(of target, broker int32, release func()) {
	switch of {
	case clientConnection:
		for _, p := range w.nearOf(broker) {
			p.Pause()
			defer p.Resume()
		}
	case sidecar:
		for _, g := range w.gates {
			g.Signal(sigStop)
			defer g.Signal(sigCont)
		}
	default:
		for _, b := range w.brokersOf(of, broker) {
			b.Pause()
			defer b.Resume()
		}
	}
	release()
	time.Sleep(pauseTime)
}

func (w *world) kill(t *testing.T, of target, broker int32, release func()) {
	t.Helper()
	if of == sidecar {
		w.settle() // requests that aren't held may have a success on its way
		each(w.gates[:], func(g *gate.Gate) { g.Kill() })
		for _, p := range w.allFar() {
			p.Resume()
		}
		release()
		for _, g := range w.gates {
			g.Restart(t)
		}
		return
	}
	each(w.brokersOf(of, broker), (*kafka.Broker).Kill)
	release()
	time.Sleep(300 * time.Millisecond)
	if err := w.cluster.Heal(); err != nil {
		t.Error(err)
	}
}

func each[T any](all []T, do func(T)) {
	var work sync.WaitGroup
	for _, x := range all {
		work.Go(func() { do(x) })
	}
	work.Wait()
}

// rules returns iptables arguments that select the packets of one direction: those that
// Oncegate's sockets send, or those that they should get.
func (w *world) rules(of target, broker int32, outgoing bool) (rules [][]string) {
	rule := func(host string, port int, toPort bool) {
		flags := []string{"-s", host, "-p", "tcp", "--sport", fmt.Sprint(port)}
		if toPort {
			flags = []string{"-d", host, "-p", "tcp", "--dport", fmt.Sprint(port)}
		}
		rules = append(rules, flags)
	}
	near := func(port int) { rule("127.0.0.1", port, !outgoing) } // Oncegate listens
	far := func(b *kafka.Broker) { rule(kafka.FaultyHost, b.Port(kafka.Faulty), outgoing) }
	switch of {
	case clientConnection:
		for _, g := range w.gates {
			near(g.Port + 1 + int(broker))
		}
	case sidecar:
		for _, g := range w.gates {
			for port := g.Port; port <= g.Port+gate.BrokerPorts; port++ {
				near(port)
			}
		}
		for _, b := range w.cluster.Brokers() {
			far(b)
		}
	case oneBroker, allBrokers:
		for _, b := range w.brokersOf(of, broker) {
			far(b)
		}
	case controller:
		rule("127.0.0.1", w.cluster.Broker(broker).Port(kafka.Controller), outgoing)
	}
	return rules
}

// dropPackets makes the kernel drop the selected packets in this namespace. It drops them
// where they arrive: a sender would notice if its own kernel didn't send them.
func dropPackets(t *testing.T, rules [][]string) {
	t.Helper()
	for _, r := range rules {
		iptables(t, append(append([]string{"-A", "INPUT", "-i", "lo"}, r...), "-j", "DROP")...)
	}
}

func dropNothing(t *testing.T) {
	t.Helper()
	iptables(t, "-F", "INPUT")
}

func iptables(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command("iptables", append([]string{"-w"}, args...)...).CombinedOutput(); err != nil {
		t.Errorf("iptables %v: %v\n%s", args, err, out)
	}
}
