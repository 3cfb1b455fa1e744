package differential

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// match plays the same rows directly to Kafka and through Oncegate.
type match struct {
	*arena
	gate      *gate
	ways      [2]*way // by partition: ungated and gated
	producers []*writer
	log       strings.Builder // the rows so far
	found     []string        // what Oncegate says that the log holds, in the words of partitionLog.read
	compared  int
	differ    int // answers with an allowed difference from Kafka's
}

// writer holds what a producer and the test know. It is the same for both sides.
type writer struct {
	pid     int64
	next    int32
	waiting []batch         // without a success that the client knows of
	stored  map[int32]int64 // the batches in Kafka: first sequence → offset, −1 if unknown
	unknown bool            // the broker, or a restarted Oncegate, may not know the producer
	fresh   bool            // Kafka has stored nothing from it
}

func newMatch(t *testing.T, a *arena, g *gate, producers int) *match {
	t.Helper()
	a.replicas(t, false)
	m := &match{arena: a, gate: g}
	for _, p := range []int32{ungated, gated} {
		m.ways[p] = &way{partition: p, hops: a.hops, conns: make(map[string]*raw.Conn), base: a.logOf(t, p).end(t)}
	}
	m.meet(t)
	for range producers {
		pid, err := a.ask(t).ProducerID()
		if err != nil {
			t.Fatal(err)
		}
		m.producers = append(m.producers, &writer{pid: pid, stored: make(map[int32]int64), unknown: true, fresh: true})
	}
	return m
}

// meet asks for the brokers' addresses, directly and through Oncegate.
func (m *match) meet(t *testing.T) {
	t.Helper()
	for p, bootstrap := range []string{m.FaultyBootstrap()[0], m.gate.proxy.Addr().String()} {
		c, err := raw.Dial(bootstrap, exchangeTimeout)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for known := 0; known < 2; {
			req := kmsg.NewPtrMetadataRequest()
			req.Version = 9
			r, err := c.Ask(req)
			if err != nil {
				t.Fatal(err)
			}
			m.ways[p].addrs = make(map[int32]string)
			known = 0
			for _, b := range r.(*kmsg.MetadataResponse).Brokers {
				m.ways[p].addrs[b.NodeID] = fmt.Sprintf("%s:%d", b.Host, b.Port)
				if b.NodeID < 3 {
					known++
				}
			}
		}
	}
}

func (m *match) close() {
	for _, w := range m.ways {
		w.close()
	}
}

func (m *match) logf(format string, args ...any) { fmt.Fprintf(&m.log, format+"\n", args...) }

// row returns the next row of a turn's producer. It has the unanswered batches, which clients
// send again, and new ones.
func (m *match) row(x turn) row {
	p := m.producers[x.producer]
	for len(p.waiting) < x.fill {
		b := batch{p.next, 1 + p.next%3}
		p.next += b.count
		p.waiting = append(p.waiting, b)
	}
	r := row{producer: x.producer, pid: p.pid, brokers: [2]int32{m.leader, m.leader}, batches: slices.Clone(p.waiting[:x.fill]), refusals: make(map[int32]refusal), apart: x.apart}
	for i, b := range r.batches {
		if x.refusals[i].code != 0 {
			r.refusals[b.first] = x.refusals[i]
		}
	}
	if x.aside {
		r.brokers[0] = other(m.leader)
		if x.apart == 0 {
			r.brokers[1] = r.brokers[0]
		}
	}
	if x.apart > 0 && x.again {
		r.batches = slices.Insert(r.batches, x.apart, r.batches[x.apart-1])
	}
	return r
}

// write plays a row on both sides. It returns a fault, and whether Oncegate has held batches
// back. If it has, the next rows can't be compared.
func (m *match) write(t *testing.T, x turn) (fault string, held bool) {
	t.Helper()
	r := m.row(x)
	want, err := m.ways[ungated].write(r)
	if err != nil {
		t.Fatal(err)
	}
	got, err := m.ways[gated].write(r)
	m.logf("%v\n    Kafka %v\n    Oncegate %v", r, rowOf(want), rowOf(got))
	if err != nil {
		return fmt.Sprintf("Oncegate ends the connection: %v", err), false
	}
	m.compared += len(want)
	p := m.producers[x.producer]
	fault, held = m.judge(p, r, want, got)
	if fault != "" || held {
		return fault, held
	}
	p.learn(r, want, x.lost)
	if x.lost {
		m.logf("    and no answer reaches the client")
		m.close()
	}
	return "", false
}

// rowOf prints answers: an error as its code, and a success as @ and its offset.
func rowOf(all []answer) string {
	var text []string
	for _, a := range all {
		if a.code != 0 {
			text = append(text, fmt.Sprint(a.code))
		} else {
			text = append(text, fmt.Sprint("@", a.offset))
		}
	}
	return strings.Join(text, " ")
}

// noAnswer (REQUEST_TIMED_OUT) is the answer for a batch that Oncegate holds back, since the
// first batch is still unanswered on another connection.
const noAnswer = 7

// judge compares a row of answers. Three differences are allowed; see
// TestErrors.
func (m *match) judge(p *writer, r row, want, got []answer) (fault string, held bool) {
	unknown := p.unknown
	var first batch
	var code int16    // what the first batch was refused with last
	var codes []int16 // and before: over two connections, either refusal may have arrived last
	for i, b := range r.batches {
		offset, stored := p.stored[b.first]
		behind := unknown && code != 0 && code != tooLarge && b != first
		apart := p.unknown && r.apart > 0 && i >= r.apart
		switch {
		case behind && p.fresh && got[i].code == 0 && !r.refusals[first.first].stored():
			return fmt.Sprintf("batch %v is stored, but %v before it was refused and can never be", b, first), false
		case got[i] == want[i]:
			// Kafka may have stored the batch, while Oncegate held it back with the same error.
			held = held || (behind || apart) && refusal{code: got[i].code}.stored()
		case got[i] == answer{0, -1} && (want[i].code == 0 || stored):
			m.differ++
		case stored && got[i] == answer{0, offset}:
			m.differ++
		case stored && offset < 0 && got[i].code == 0: // Oncegate has searched the log
			m.found = append(m.found, fmt.Sprintf("%d/%d@%d", r.producer, b.first, got[i].offset))
			m.differ++
		case behind && slices.Contains(codes, got[i].code), apart && got[i].code == noAnswer:
			m.differ++
			held = true
		default:
			return fmt.Sprintf("batch %v: Kafka %v, Oncegate %v", b, rowOf(want[i:i+1]), rowOf(got[i:i+1])), false
		}
		switch {
		case got[i].code == 0:
			unknown = false
		case code == 0 || b == first:
			first, code, codes = b, got[i].code, append(codes, got[i].code)
			// After UNKNOWN_TOPIC_OR_PARTITION, Oncegate forgets the producer's batches. Those
			// on the second connection may come after that.
			unknown = unknown || code == 3 && r.apart > 0
		}
	}
	return "", held
}

// learn notes Kafka's answers.
func (p *writer) learn(r row, want []answer, lost bool) {
	for i, b := range r.batches {
		_, known := p.stored[b.first]
		switch {
		case want[i].code == 0:
			p.stored[b.first] = want[i].offset
		case refusal{code: want[i].code}.stored() && !known:
			p.stored[b.first] = -1
		}
		if want[i].code == 0 && !lost || want[i].code == 45 && known {
			// In the second case, the client never learns that Kafka has the batch.
			p.waiting = slices.DeleteFunc(p.waiting, func(w batch) bool { return w == b })
		}
	}
	p.fresh = p.fresh && len(p.stored) == 0
	for _, a := range want {
		switch a.code {
		case 0:
			p.unknown = false
		case 3: // UNKNOWN_TOPIC_OR_PARTITION: Oncegate forgets the producer's batches
			p.unknown = true
		}
	}
}

// again sends a producer's unanswered batches once more, after Oncegate has held some back.
// It sends them only through Oncegate. All must be stored, once and in order.
func (m *match) again(t *testing.T, x turn) string {
	t.Helper()
	m.replicas(t, false)
	p := m.producers[x.producer]
	r := m.row(turn{producer: x.producer, fill: len(p.waiting)})
	got, err := m.ways[gated].write(r)
	m.logf("%v\n    Oncegate %v", r, rowOf(got))
	if err != nil {
		return fmt.Sprintf("Oncegate ends the connection: %v", err)
	}
	if slices.ContainsFunc(got, func(a answer) bool { return a.code != 0 }) {
		return "batches that were held back are refused later"
	}
	var want, log []string
	for seq := range p.next {
		want = append(want, fmt.Sprintf("%d/%d", x.producer, seq))
	}
	for _, x := range m.logOf(t, gated).read(t, m.ways[gated].base) {
		if value, _, _ := strings.Cut(x, "@"); value[:2] == want[0][:2] {
			log = append(log, value)
		}
	}
	if !slices.Equal(want, log) {
		return fmt.Sprintf("the log holds %v", log)
	}
	return ""
}

// play plays a history and returns the first fault, or "".
func (m *match) play(t *testing.T, all []turn) string {
	t.Helper()
	defer m.close()
	for _, x := range all {
		switch x.what {
		case "write":
			fault, held := m.write(t, x)
			if held {
				fault = m.again(t, x)
			}
			if fault != "" || held {
				return fault
			}
		case "move":
			m.move(t)
			m.logf("broker %d leads", m.leader)
		case "few", "enough":
			m.replicas(t, x.what == "few")
			m.logf("%s replicas are in sync", x.what)
		case "restart":
			m.close()
			m.gate.stop()
			m.gate.start(t)
			m.meet(t)
			for _, p := range m.producers {
				p.unknown = true
			}
			m.logf("Oncegate starts again")
		}
	}
	return m.compareLogs(t)
}

func (m *match) compareLogs(t *testing.T) string {
	t.Helper()
	var a, b []string
	// After an error, a stored batch may still be on its way to the other replicas.
	if !wait.For(exchangeTimeout, func() bool {
		a, b = m.logOf(t, ungated).read(t, m.ways[ungated].base), m.logOf(t, gated).read(t, m.ways[gated].base)
		return slices.Equal(a, b)
	}) {
		return fmt.Sprintf("the logs differ:\nKafka %v\nOncegate %v", a, b)
	}
	for _, record := range m.found {
		if !slices.Contains(b, record) {
			return fmt.Sprintf("Oncegate says that the log holds %s, but it is %v", record, b)
		}
	}
	return ""
}
