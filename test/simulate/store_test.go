package simulate

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/proto"
	"github.com/alicebob/miniredis/v2/server"

	"github.com/oncegate/oncegate/internal/store/redisstore"
	"github.com/oncegate/oncegate/test/kit/redis"
)

const storeAddr = "store:6379"

// store is the shared store of ids. The proxy talks to it through the real internal/store/redisstore and
// go-redis. miniredis runs the commands and the Lua scripts. It is called directly, so that the
// simulation decides when a command runs.
type store struct {
	w *world

	mu      sync.Mutex // protects what the proxy's goroutines use
	data    *miniredis.Miniredis
	aged    time.Duration // up to when ids have expired
	starts  int
	history []ranAt // since it was last emptied
	down    bool
	stalled time.Duration // until when no command runs
	held    time.Duration // until when a relay holds the commands that are written; see lateStore
	heldFor time.Duration
	written []*pipeline // since the last call of collect

	// Only the simulation's goroutine uses these:
	sent     map[int]int         // number of pipelines, by gate
	users    []*redisstore.Store // of all gates so far
	troubled time.Duration       // until when an Oncegate may take the store to be down
}

// storeConn is a connection from the proxy to the store.
type storeConn struct {
	*conn
	unfinished []byte // the beginning of a pipeline
	store      *store
	site       int
	session    *server.Peer
	answers    bytes.Buffer // of session
}

// pipeline is the commands that the proxy has written at once.
type pipeline struct {
	on       *storeConn
	commands [][]string
	lateBy   time.Duration // it arrives so much later, even if its connection has ended by then
}

// newStore must be called outside the bubble, since miniredis waits on a real socket. Nobody
// connects to it.
func newStore(t *testing.T, w *world) *store {
	data, err := miniredis.Run()
	if err != nil {
		t.Fatal(err)
	}
	return &store{w: w, data: data, sent: make(map[int]int)}
}

func (s *store) close() { s.data.Close() }

// offBeat is added to the waits of the store's client. These are whole seconds, like the beat of the
// proxy's tickers, and the order of timers that expire at the same moment is not determined.
const offBeat = 7 * time.Microsecond

func (s *store) dial(ctx context.Context, g *gate) (net.Conn, error) {
	time.Sleep(offBeat)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	n := s.w.net
	n.mu.Lock()
	killed := n.killed[g.number]
	n.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if killed || s.down {
		return nil, refused(storeAddr)
	}
	c := &storeConn{conn: n.newConn(g.number, storeAddr), store: s, site: g.site.number}
	c.peer, c.session = c, server.NewPeer(bufio.NewWriter(&c.answers))
	return c, nil
}

// SetReadDeadline lets a read end after its context, not at the same moment.
func (c *storeConn) SetReadDeadline(t time.Time) error {
	if !t.IsZero() {
		t = t.Add(offBeat)
	}
	return c.conn.SetReadDeadline(t)
}

func (*storeConn) frame(*conn, []byte) {}
func (*storeConn) ended(*conn)         {}

// Write takes a pipeline. Claims and news travel through the simulated network. Other commands run
// at once, for the reason given at answerNow: the proxy sends some of them while it holds a mutex.
func (c *storeConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	closed, broken := c.closed, c.broken
	c.mu.Unlock()
	switch {
	case closed:
		return 0, net.ErrClosed
	case broken:
		return 0, &net.OpError{Op: "write", Net: "tcp", Err: syscall.EPIPE}
	}
	p := &pipeline{on: c}
	c.unfinished = append(c.unfinished, b...)
	in := bytes.NewReader(c.unfinished)
	for r := bufio.NewReader(in); in.Len()+r.Buffered() > 0; {
		raw, err := proto.Read(r)
		command, _ := proto.ReadStrings(raw)
		if err != nil || len(command) == 0 { // a long pipeline takes several writes
			return len(b), nil
		}
		p.commands = append(p.commands, command)
	}
	c.unfinished = nil
	s := c.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.w.now() < s.held {
		p.lateBy = s.heldFor
	}
	if claims, news := p.count(); claims+news > 0 || s.w.now() < s.stalled || p.lateBy > 0 {
		s.written = append(s.written, p)
		c.net.poke()
	} else {
		c.arrive(s.run(c, p.commands))
	}
	return len(b), nil
}

func isClaim(command []string) bool { return redis.Claims(command) > 0 }

// isNews reports whether a command tells what became of claims.
func isNews(command []string) bool {
	isSet := command[0] == "set" || command[0] == "msetex"
	return strings.HasPrefix(command[0], "eval") || isSet && slices.Contains(command, "px") && !slices.Contains(command, "nx")
}

// hasMSETEX reports whether the store knows that command, and the Oncegates may use it.
func (p plan) hasMSETEX() bool { return p.seed%2 == 0 }

// count returns how many claims a pipeline has, and how many commands that tell what became of claims.
func (p *pipeline) count() (claims, news int) {
	for _, command := range p.commands {
		if isClaim(command) {
			claims++
		} else if isNews(command) {
			news++
		}
	}
	return claims, news
}

// run runs commands and returns their answers; mu is held.
func (s *store) run(c *storeConn, commands [][]string) []byte {
	now := s.w.now()
	s.data.FastForward(now - s.aged)
	s.aged = now
	var all []byte
	for _, command := range commands {
		if command[0] == "info" {
			c.session.WriteBulk(fmt.Sprintf("run_id:%d\r\nmaxmemory_policy:noeviction\r\n", s.starts))
		} else {
			s.data.Server().Dispatch(c.session, s.known(s.w.bug.command(c, command)))
			s.history = append(s.history, ranAt{now, s.known(command)})
		}
		c.session.Flush()
		all = append(all, s.w.bug.result(command, c.answers.Bytes())...)
		c.answers.Reset()
	}
	return all
}

// known returns a command as miniredis knows it.
func (s *store) known(command []string) []string {
	if !s.w.plan.hasMSETEX() {
		return command
	}
	if s.w.bug == groupIsSplit && isClaim(command) {
		return redis.MSETEX{Shards: 2, AnyCounts: true}.Script(command)
	}
	return redis.Whole.Script(command)
}

// collect sends the pipelines on their way that the proxy has written. Neither their order nor their
// delays depend on which connection go-redis has chosen.
func (s *store) collect() {
	s.mu.Lock()
	written := s.written
	s.written = nil
	s.mu.Unlock()
	slices.SortStableFunc(written, func(a, b *pipeline) int {
		return cmp.Or(cmp.Compare(a.on.gate, b.on.gate), slices.CompareFunc(a.commands, b.commands, slices.Compare))
	})
	for _, p := range written {
		s.sent[p.on.gate]++
		s.carry(p, fmt.Sprintf("pipeline %d of gate %d", s.sent[p.on.gate], p.on.gate))
	}
}

// carry brings a pipeline to the store, and its answers back. The store runs it even if the proxy has
// stopped waiting for it. It runs one command at a time, so other pipelines can come in between.
func (s *store) carry(p *pipeline, name string) {
	w, c, away, starts := s.w, p.on, s.w.plan.setting.store, s.starts
	claims, news := p.count()
	moment := func(m moment) (delay time.Duration) {
		if claims+news > 0 {
			delay = w.moment(m, where{conn: c.conn}).delay
		}
		if delay > 0 {
			s.trouble(delay)
		}
		return delay
	}
	// step runs some commands as soon as the store moves.
	var answers []byte
	var step func(commands [][]string, then func())
	step = func(commands [][]string, then func()) {
		if wait := s.stalled - w.now(); wait > 0 {
			w.after(wait, func() { step(commands, then) })
			return
		}
		if c.gone && (p.lateBy == 0 || s.starts != starts) { // a restart ends the relay's connections, too
			return
		}
		s.mu.Lock()
		answers = append(answers, s.run(c, commands)...)
		s.mu.Unlock()
		then()
	}
	answer := func() {
		if claims+news > 0 {
			w.tracef("store: %s: %d claims, %d news", name, claims, news)
		}
		w.after(w.travel(away, name, "answer")+moment(claimed), func() { c.arrive(answers) })
	}
	k := int(w.hash(name, "part") % uint64(len(p.commands)))
	w.after(w.travel(away, name)+p.lateBy, func() {
		step(p.commands[:k], func() {
			w.after(w.travel(nearby, name, "rest")/4+moment(claiming), func() { step(p.commands[k:], answer) })
		})
	})
}

// strike runs a fault. on is the connection whose moment it is.
func (s *store) strike(f fault, on *conn) {
	w := s.w
	s.trouble(f.time)
	if f.action == cutStore {
		w.net.reset(on, false)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.action == stallStore {
		s.stalled = max(s.stalled, w.now()+f.time)
		return
	}
	if f.action == lateStore {
		s.held, s.heldFor = w.now()+holding, f.time
		return
	}
	if s.down {
		return
	}
	s.down = true
	s.starts++
	w.net.mu.Lock()
	all := slices.Clone(w.net.all)
	w.net.mu.Unlock()
	for _, c := range all {
		if c.addr == storeAddr {
			w.net.reset(c, false)
		}
	}
	if f.action == emptyStore {
		s.history = nil
	}
	if f.action == emptyStore || f.action == rewindStore {
		s.rewind()
		w.storeLost()
	}
	w.after(f.time, func() {
		w.tracef("the store is back")
		s.mu.Lock()
		defer s.mu.Unlock()
		s.down = false
	})
}

// holding is how long a relay holds commands. Each Oncegate sends a heartbeat in that time.
const holding = 1100 * time.Millisecond

// noticing is longer than an Oncegate needs to notice that the store is back.
const noticing = 5 * time.Second

// trouble notes that the store may not answer for some time from now.
func (s *store) trouble(d time.Duration) {
	s.troubled = max(s.troubled, s.w.now()+d+noticing)
	if s.w.plan.ids.forward {
		s.w.idsUnchecked()
	}
}

// checkAlarms reports a violation if a store that has never stopped is said to have lost data.
func (s *store) checkAlarms() {
	if s.starts == 0 && slices.ContainsFunc(s.users, func(u *redisstore.Store) bool { return u.Stats().Losses > 0 }) {
		s.w.violate("the store has lost nothing, but an Oncegate says that it has")
	}
}
