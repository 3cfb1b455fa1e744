package simulate

import (
	"container/heap"
	"context"
	"fmt"
	"hash/fnv"
	"os"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// world is one run of a plan.
type world struct {
	fetches int // the Fetch requests that the brokers have got
	plan    plan
	dedup   bool // false in the control, and for Kafka alone
	direct  bool
	bug     bug
	net     *network
	brokers []*broker
	log     cluster
	clients []*client
	streams []*stream
	book    *book                     // nil unless the plan has streams
	unique  map[string]*clientBatch   // by the values of their records; only batches with unique values
	claimed map[position]*clientBatch // the batch that was acknowledged with a record of the log
	lossy   time.Duration             // when the first fault struck, apart from closeClient; 0: none yet
	sites   []*site
	gates   []*gate // of all sites, in the order of their starts
	store   *store  // nil unless the sites share their ids
	ledger  ledger  // nil unless the topic has ids and the plan has clients
	dir     string
	over    bool // the clients stop

	started time.Time
	ended   atomic.Int64 // when the run was over; 0: not yet
	events  events       // future events, by time
	made    int          // events so far
	counted [moments]int
	struck  []fault

	mu       sync.Mutex // protects what the proxy's goroutines use
	finished int        // number of gates that have ended
	trace    []string
	loud     bool
	digest   uint64 // of the trace
	found    []string
	sum      tally

	// For planted bugs:
	seen    []string // batches that the proxy has forwarded
	held    []byte   // an answer that was held back
	flaw    flaw
	relayed map[messageName]bool // the first messages of the batches that the twin has forwarded
}

// options select how a plan is run.
type options struct {
	mayBeSlow bool // in a plan with streams, the waits are not compared with the twin's
	control   bool // no producer ids, no stamping, no rule for ids
	bug       bug
	loud      bool // keep the trace
	direct    bool // Kafka alone: the streams run without Oncegate
	flaw      flaw // only with direct
}

// simulate runs a plan in a new synctest bubble.
func simulate(t *testing.T, p plan, o options) (w *world) {
	if o.control {
		p.clients = slices.Clone(p.clients)
		for i := range p.clients {
			p.clients[i].idempotent = false
			p.clients[i].inFlight = 1
		}
	}
	w = &world{plan: p, dedup: !o.control, bug: o.bug, loud: o.loud, unique: make(map[string]*clientBatch), claimed: make(map[position]*clientBatch)}
	dir, err := os.MkdirTemp("", "oncegate-simulate")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	w.dir = dir
	if o.direct {
		w.direct, w.dedup, w.flaw, w.relayed = true, o.flaw == retriesCount, o.flaw, make(map[messageName]bool)
	}
	switch {
	case w.hasStreams():
		w.book = newBook(w)
	case p.ids.place != nowhere:
		w.ledger = make(ledger)
	}
	if p.ids.place == inStore && w.dedup && !w.direct {
		w.store = newStore(t, w)
		defer w.store.close()
	}
	if w.store != nil || p.ids.payments.letters {
		defer emptyPools()
	}
	defer func() {
		if problem := recover(); problem != nil { // synctest panics if goroutines of the proxy are left
			w.violate("the proxy does not end: %v", problem)
		}
	}()
	synctest.Test(t, func(t *testing.T) { w.run() })
	return w
}

// emptyPools empties each sync.Pool. go-redis keeps timers there, and sarama channels, which the next bubble must not get.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}

// limit is the simulated time that a run may take. The faults end long before.
const limit = 10 * time.Minute

// bound returns how long a request may remain unanswered. It may wait until an earlier request is
// given up, then for its own answer, and until a silent connection ends.
func (w *world) bound() time.Duration { return 3*w.plan.giveUp + 20*time.Second + keepAlive }

func (w *world) run() {
	w.started = time.Now()
	w.net = newNetwork(w)
	for i := range w.plan.brokers {
		w.brokers = append(w.brokers, &broker{w: w, id: int32(i), addr: fmt.Sprintf("b%d:9092", i), up: true, busy: make(map[*conn][][]byte)})
	}
	w.log.nextPID, w.log.noSequences = 1000, w.plan.setting.emulated && !w.direct
	for i := range w.plan.partitions {
		w.log.partitions = append(w.log.partitions, &partition{
			of: &w.log, index: int32(i), leader: int32(i % w.plan.brokers), producers: make(map[int64]*producer),
		})
	}
	for i := range max(1, w.plan.ids.sites) {
		s := &site{number: i}
		w.sites = append(w.sites, s)
		if i > 0 { // the order of timers that expire at the same moment is not determined
			w.until(w.now()+137*time.Microsecond, func() bool { return false })
		}
		if w.direct {
			w.startDirect(s)
		} else {
			w.startGate(s)
		}
	}
	for _, plan := range w.plan.streams {
		w.streams = append(w.streams, newStream(w, plan))
	}
	if w.plan.setting.compacted {
		w.after(cleanerPause, w.clean)
	}
	for _, plan := range w.plan.clients {
		c := newClient(w, plan)
		w.clients = append(w.clients, c)
		for _, part := range c.parts {
			for _, b := range part.batches {
				if plan.content == unique && w.ledger == nil {
					for _, v := range b.values {
						w.unique[v] = b
					}
				}
			}
		}
		earliest, spread := time.Millisecond, 50*time.Millisecond
		if w.plan.ids.race {
			earliest, spread = 20*time.Millisecond, 3*time.Millisecond // the proxies are ready by then
		}
		c.pumpLater(plan.begins + earliest + time.Duration(w.hash("start", c.name)%uint64(spread)))
	}
	// Stop at the first violation, since it would cause others.
	w.until(limit, func() bool { return w.clientsDone() || w.bug == noBug && len(w.found) > 0 })
	if !w.clientsDone() && len(w.found) == 0 {
		w.violate("after %v, some batches are still not acknowledged", limit)
	}
	// Let everything arrive that is still on its way.
	end := w.now() + 15*time.Second
	w.until(end, func() bool { return len(w.found) > 0 && w.bug == noBug })
	w.until(limit, func() bool { return len(w.found) > 0 || !w.hasStreams() || w.book.complete() })
	w.finishTrial()
	if w.store != nil {
		w.store.checkAlarms()
	}
	w.over = true
	w.until(w.now()+time.Minute, func() bool { return !slices.ContainsFunc(w.sites, func(s *site) bool { return s.restarting }) })
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	for _, s := range w.sites {
		go w.shutDown(ctx, s.gate)
	}
	if w.direct {
		w.stopDirect()
	}
	w.until(w.now()+2*time.Minute, w.allFinished)
	cancel()
	if !w.allFinished() {
		w.violate("the proxy does not end")
	}
	w.verify()
	if w.store != nil {
		time.Sleep(5 * time.Second) // go-redis sleeps between its tries to connect, and only then sees that it is closed
	}
	w.ended.Store(int64(w.now()))
}

// clientsDone reports whether all batches are acknowledged or given up.
func (w *world) clientsDone() bool {
	return !slices.ContainsFunc(w.clients, func(c *client) bool { return c.left > 0 }) &&
		!slices.ContainsFunc(w.streams, func(s *stream) bool { return s.left > 0 })
}

func (w *world) hasStreams() bool { return len(w.plan.streams) > 0 }

func (w *world) allFinished() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.finished == len(w.gates)
}

// until runs events until done returns true, but not beyond the time end.
func (w *world) until(end time.Duration, done func() bool) {
	for {
		w.settle()
		if done() || w.now() >= end {
			return
		}
		next := end
		if len(w.events) > 0 {
			next = min(next, w.events[0].at)
		}
		if wait := next - w.now(); wait > 0 {
			timer := time.NewTimer(wait)
			select {
			case <-timer.C:
			case <-w.net.activity:
			}
			timer.Stop()
			continue
		}
		if len(w.events) > 0 && w.events[0].at <= w.now() {
			heap.Pop(&w.events).(event).do()
		}
	}
}

// settle waits until all goroutines of the proxy are blocked.
func (w *world) settle() {
	for {
		synctest.Wait()
		if w.store != nil {
			w.store.collect()
		}
		select {
		case <-w.net.activity:
			w.net.collect()
		default:
			w.net.collect()
			return
		}
	}
}

// now returns the simulated time. It stands still once the run is over, since the bubble has ended.
func (w *world) now() time.Duration {
	if ended := w.ended.Load(); ended > 0 {
		return time.Duration(ended)
	}
	return time.Since(w.started)
}

func (w *world) after(d time.Duration, do func()) { w.at(w.now()+d, do) }

func (w *world) at(at time.Duration, do func()) {
	w.made++
	heap.Push(&w.events, event{at, w.made, do})
}

// hash returns a pseudo-random number for the given arguments. It depends on these and the seed
// only, not on earlier calls. So a smaller plan behaves much like the original.
func (w *world) hash(about ...any) uint64 {
	h := fnv.New64a()
	fmt.Fprint(h, w.plan.seed)
	for _, a := range about {
		fmt.Fprint(h, "|", a)
	}
	return mix(h.Sum64())
}

// mix improves a hash of FNV, whose low bits are not random enough.
func mix(x uint64) uint64 {
	x = (x ^ x>>33) * 0xff51afd7ed558ccd
	x = (x ^ x>>33) * 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}

func (w *world) chance(percent uint64, about ...any) bool { return w.hash(about...)%100 < percent }

// latency returns how long a frame takes: mostly up to 2 ms, sometimes up to 50 ms.
func (w *world) latency(about ...any) time.Duration {
	x := w.hash(about...)
	most := uint64(2 * time.Millisecond)
	if x%32 == 0 {
		most = uint64(50 * time.Millisecond)
	}
	return 20*time.Microsecond + time.Duration(mix(x)%most)
}

// jitter returns the function with which the proxy varies its delays. It always returns the same
// share, since the order in which the proxy's goroutines call it is not determined.
func (w *world) jitter(gate int) func(time.Duration) time.Duration {
	share := time.Duration(w.hash("jitter", gate) % 1000)
	return func(most time.Duration) time.Duration { return most * share / 1000 }
}

// emitted carries a frame that the proxy has written to its peer.
func (w *world) emitted(c *conn, frame []byte) {
	extra, size := time.Duration(0), 4+len(frame)
	var a *request
	if c.dialer {
		if h, err := wire.ParseRequestHeader(frame); err == nil && h.Key == 0 {
			w.tracef("%s: forwarded: %s", c.name, describeFrame(&h, frame))
			frame = w.bug.forward(w, c, &h, frame)
			extra = w.moment(forwarded, where{conn: c, broker: c.peer.(*broker), client: w.sender(&h)}).delay
		}
	} else if l, ok := c.peer.(*link); ok {
		if a = l.answers(frame); a != nil && a.batches != nil {
			extra = w.moment(answering, where{conn: c, client: l.c.name}).delay
			if frame = w.bug.tell(w, l, a, frame); frame == nil {
				return
			}
		}
	}
	w.net.deliver(c, fromProxy, extra, func() {
		switch {
		case c.silent:
			return
		case c.gone && !c.dialer:
			// When data arrive at a closed socket, the kernel answers with a reset.
			w.net.hangUp(c, true)
			return
		case c.gone:
			return
		}
		c.has += size
		has := c.has
		w.after(40*time.Millisecond, func() {
			if !c.gone {
				c.acknowledge(has)
			}
		})
		if a != nil {
			a.received = true
		}
		c.peer.frame(c, frame)
	})
}

// violate notes that an invariant is broken.
func (w *world) violate(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.tracef("VIOLATED: %s", text)
	w.found = append(w.found, text)
}

func (w *world) tracef(format string, args ...any) {
	line := fmt.Sprintf("%12v  %s", w.now(), fmt.Sprintf(format, args...))
	h := fnv.New64a()
	fmt.Fprint(h, w.digest, anyProducer(line))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.digest = h.Sum64()
	if w.loud {
		w.trace = append(w.trace, line)
	}
}

// anyProducer removes producer ids from a text. If two sessions end at the same moment, it is not
// determined which of their ids the proxy uses next.
func anyProducer(text string) string { return producerIDs.ReplaceAllString(text, "as any/") }

var producerIDs = regexp.MustCompile(`as \d+/`)

// proxyLog returns a logger that writes to the trace. The log is not part of the digest, since the
// order in which the proxy's goroutines log is not determined.
func (w *world) proxyLog() *zap.Logger {
	if !w.loud {
		return zap.NewNop()
	}
	enc := zap.NewDevelopmentEncoderConfig()
	enc.TimeKey = ""
	return zap.New(zapcore.NewCore(zapcore.NewConsoleEncoder(enc), zapcore.AddSync(proxyLines{w}), zapcore.DebugLevel))
}

type proxyLines struct{ w *world }

func (p proxyLines) Write(b []byte) (int, error) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	p.w.trace = append(p.w.trace, fmt.Sprintf("%12v      %s", p.w.now(), b[:len(b)-1]))
	return len(b), nil
}

// event is something that will happen at a certain time.
type event struct {
	at    time.Duration
	order int
	do    func()
}

type events []event

func (h events) Len() int { return len(h) }
func (h events) Less(i, j int) bool {
	return h[i].at < h[j].at || h[i].at == h[j].at && h[i].order < h[j].order
}
func (h events) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *events) Push(x any)   { *h = append(*h, x.(event)) }
func (h *events) Pop() any {
	old := *h
	last := old[len(old)-1]
	*h = old[:len(old)-1]
	return last
}
