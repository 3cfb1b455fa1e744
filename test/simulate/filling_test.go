package simulate

import (
	"bufio"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/figures"
)

// filled returns the plan of a seed in which the shared store is filled from the topic. Applications run again some seconds later,
// just when the store goes back in time, and takes an Oncegate with it.
func filled(seed uint64) plan {
	r := rand.New(rand.NewPCG(seed, 60))
	p := pick(r, inStore.plan, inStore.payments)(seed)
	p.kind, p.ids.rebuild, p.ids.forward = "filled", true, false
	// Nobody waits for a partition without a leader, so that would excuse each duplicate.
	p.faults = slices.DeleteFunc(p.faults, func(f fault) bool { return f.action == restartBroker })
	for i := range p.clients {
		p.clients[i].times = current
	}
	for _, begins := range []time.Duration{4 * time.Second, 8 * time.Second} {
		again := pick(r, p.clients...)
		again.id, again.begins, again.site = len(p.clients), begins, r.IntN(p.ids.sites)
		p.clients = append(p.clients, again)
		p.faults = append(p.faults, fault{moment: pick(r, sent, sent, claiming, claimed), from: begins, action: rewindStore, time: pick(r, 0, 30*time.Millisecond, 3*time.Second)})
	}
	if r.IntN(3) == 0 {
		p.faults = append(p.faults, fault{moment: taken, nth: 1 + r.IntN(5), action: loseAppend, time: 3500 * time.Millisecond})
	}
	return p
}

// ranAt is a command that the store has run.
type ranAt struct {
	at      time.Duration
	command []string
}

// rewind replaces the store's data by that of a replica, which has got only some of the first commands. mu is held.
func (s *store) rewind() {
	w, all := s.w, s.history
	kept := int(w.hash("rewind", s.starts) % uint64(len(all)+1))
	w.tracef("the store has only %d of %d commands", kept, len(all))
	s.data.FlushAll()
	s.history, s.aged = nil, 0
	replica := server.NewPeer(bufio.NewWriter(io.Discard))
	for n, one := range all {
		isBookmark := one.command[0] == "eval" && strings.HasPrefix(one.command[3], storePrefix+"read:")
		if n < kept || isBookmark && w.bug == bookmarkAhead {
			s.data.FastForward(one.at - s.aged)
			s.data.Server().Dispatch(replica, one.command)
			s.history, s.aged = append(s.history, one), one.at
		}
	}
}

// holdUncommitted lets the batches of a request lie above the high watermark for a while. Then they vanish with their leader.
func (w *world) holdUncommitted(req *kmsg.ProduceRequest, d time.Duration) {
	set := func(p *partition, batch []byte) {
		w.log.mu.Lock()
		defer w.log.mu.Unlock()
		p.uncommitted = batch
	}
	for _, part := range req.Topics[0].Partitions {
		if p := w.log.partitions[part.Partition]; !isProbe(part.Records) {
			set(p, part.Records)
			w.after(d, func() { set(p, nil) })
		}
	}
}

func TestSeedsWithFilling(t *testing.T) {
	sum := many(t, filled, seeds()/2, options{})
	figures.Printf("filling: %d seeds, %d times back in time, %d repeats, %d lost", sum.runs, sum.struck[rewindStore], sum.repeats, sum.lost)
	if !t.Failed() && sum.struck[rewindStore] < sum.runs {
		t.Errorf("the store has gone back only %d times in %d runs", sum.struck[rewindStore], sum.runs)
	}
}
