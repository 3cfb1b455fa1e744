package inbox

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// fleet is a store, and the truth that its pods count.
type fleet struct {
	open, commands atomic.Int64
	isDown         atomic.Bool

	mu    sync.Mutex
	entry string
}

func (f *fleet) Get(context.Context) (string, error) { return f.use(func() string { return f.entry }) }

func (f *fleet) Swap(_ context.Context, old, value string) (string, error) {
	return f.use(func() string {
		if f.entry != old && f.entry != "" {
			return f.entry
		}
		f.entry = value
		return old
	})
}

func (f *fleet) use(command func() string) (string, error) {
	if f.isDown.Load() {
		return "", errors.New("down")
	}
	f.commands.Add(1)
	f.mu.Lock()
	defer f.mu.Unlock()
	return command(), nil
}

type pod struct {
	*Watch
	fleet             *fleet
	takes             time.Duration
	failure           atomic.Pointer[error]
	counts, resumedAt atomic.Int64
	kill              func()
}

func (p *pod) Count(ctx context.Context) (Count, error) {
	p.counts.Add(1)
	if err := p.failure.Load(); err != nil {
		return Count{}, *err
	}
	select {
	case <-time.After(p.takes):
	case <-ctx.Done():
	}
	p.takes = 0
	return Count{Open: int(p.fleet.open.Load()), Topics: []string{"payments"}, Trails: []ledger.Trail{{End: 1e6}}}, nil
}

func (p *pod) Resume(c Count) {
	for _, trail := range c.Trails {
		p.resumedAt.Store(trail.End)
	}
}

func (p *pod) fail(err error) *pod {
	p.failure.Store(&err)
	return p
}

func (f *fleet) start(t *testing.T, all ...*pod) []*pod {
	for _, p := range all {
		ctx, kill := context.WithCancel(t.Context())
		p.fleet, p.kill, p.Watch = f, kill, NewWatch(p, Count{})
		go p.Run(ctx, f, func(*Status) {})
		time.Sleep(700 * time.Millisecond)
	}
	return all
}

// expect makes a number of conflicts open, and gives the pods some time to show it.
func (f *fleet) expect(t *testing.T, open int, within time.Duration, pods []*pod) {
	t.Helper()
	f.open.Store(int64(open))
	time.Sleep(within)
	for i, p := range pods {
		if s := p.Status(); s.Open != open || !s.IsCurrent() {
			t.Errorf("pod %d has %+v, want %d open", i, s, open)
		}
	}
}

// expectOneReader also counts the store's commands.
func (f *fleet) expectOneReader(t *testing.T, pods []*pod) {
	t.Helper()
	f.commands.Store(0)
	for _, p := range pods {
		p.counts.Store(0)
	}
	time.Sleep(100 * Beat)
	readers := 0
	for _, p := range pods {
		readers += min(1, int(p.counts.Load()))
	}
	if commands := int(f.commands.Load()); readers != 1 || commands != 100*len(pods) {
		t.Errorf("%d readers, and %d commands of %d pods in 100 beats", readers, commands, len(pods))
	}
}

func TestOnePodReadsAndAnotherGoesOnFromThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := new(fleet)
		pods := f.start(t, &pod{takes: 3 * time.Minute}, &pod{}, &pod{})
		time.Sleep(time.Minute)
		if s := pods[1].Status(); !s.IsOverdue() || pods[1].counts.Load() > 0 {
			t.Errorf("during the first reading, another pod has %+v", s)
		}
		f.expect(t, 0, 3*time.Minute, pods)
		f.expectOneReader(t, pods)
		f.expect(t, 1, 2*Beat, pods)
		pods[0].kill()
		f.expect(t, 2, 4*Beat, pods[1:])
		f.expectOneReader(t, pods[1:])
		if pods[1].resumedAt.Load()+pods[2].resumedAt.Load() != 1e6 {
			t.Error("the new reader has begun at the start")
		}
	})
}

func TestTheCountOutlastsTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := new(fleet)
		pods := f.start(t, &pod{}, &pod{}, &pod{})
		f.isDown.Store(true)
		f.expect(t, 1, Beat, pods)
		f.isDown.Store(false)
		for _, entry := range []string{"", "not JSON"} {
			f.use(func() string { f.entry = entry; return "" })
			f.expect(t, 2+len(entry), 5*Beat, pods)
			f.expectOneReader(t, pods)
		}
	})
}

func TestThePodThatMayReadBecomesTheReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := new(fleet)
		var pods []*pod
		for range 20 {
			pods = append(pods, new(pod).fail(sarama.ErrTopicAuthorizationFailed))
		}
		f.start(t, pods...)
		time.Sleep(3 * Beat)
		for i, p := range pods {
			if s := p.Status(); !s.IsOverdue() || !s.IsDenied() {
				t.Errorf("pod %d does not know why there is no count: %+v", i, s)
			}
		}
		pods = append(pods, f.start(t, &pod{})...)
		f.expect(t, 1, 4*Beat, pods)
		f.expectOneReader(t, pods)
	})
}

func TestACountThatCanNotBeTakenIsNotZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := new(fleet)
		pods := f.start(t, &pod{}, &pod{})
		f.expect(t, 0, Beat, pods)
		for _, p := range pods {
			p.fail(sarama.ErrLeaderNotAvailable)
		}
		time.Sleep(trustedFor + Beat)
		pods = append(pods, f.start(t, new(pod).fail(sarama.ErrLeaderNotAvailable))...)
		for range 20 {
			for i, p := range pods {
				if p.Status().IsCurrent() {
					t.Fatalf("pod %d trusts an old count", i)
				}
			}
			time.Sleep(Beat)
		}
		pods[1].failure.Store(nil)
		f.expect(t, 1, 5*Beat, pods)
	})
}

func TestAJobDoesNotTrustYesterdaysCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := new(fleet)
		f.start(t, &pod{})[0].kill()
		f.expect(t, 1, 24*time.Hour, nil)
		f.expect(t, 1, 0, f.start(t, &pod{}))
	})
}

func TestASlowCountDoesNotWaitForTheNextBeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := new(fleet)
		f.expect(t, 1, time.Second, f.start(t, &pod{takes: time.Second}))
	})
}

// The process that has skipped the conflict dies before its next count.
func TestACountFromBeforeTheStartIsNoAllClear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := new(fleet)
		f.start(t, &pod{})[0].kill()
		f.open.Store(1)
		next := f.start(t, &pod{takes: time.Second})
		if s := next[0].Status(); s.IsCurrent() {
			t.Errorf("before it has counted, the next process has %+v", s)
		}
		f.expect(t, 1, time.Second, next)
		if next[0].resumedAt.Load() != 1e6 {
			t.Error("it has begun at the start")
		}
	})
}

func TestANewPodCountsAtMostOnce(t *testing.T) {
	for open, want := range []int64{1, 0} {
		synctest.Test(t, func(t *testing.T) {
			f := new(fleet)
			f.open.Store(int64(open))
			pods := f.start(t, &pod{}, &pod{})
			f.expect(t, open, 0, pods)
			f.expect(t, open, 10*Beat, pods)
			if got := pods[1].counts.Load(); got != want {
				t.Errorf("beside %d open conflicts, it has counted %d times, want %d", open, got, want)
			}
		})
	}
}

func TestASlowFirstCountIsSharedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := new(fleet)
		first := f.start(t, &pod{takes: time.Second})
		f.expect(t, 1, time.Second, first)
		first[0].kill()
		f.expect(t, 1, 0, f.start(t, &pod{}))
	})
}

func TestADeathDuringTheFirstCountRaisesNoAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := new(fleet)
		f.start(t, &pod{takes: time.Minute})[0].kill()
		next := f.start(t, &pod{takes: 2 * time.Second})
		for range 20 {
			if s := next[0].Status(); s.IsOverdue() {
				t.Fatalf("the next process has %+v", s)
			}
			time.Sleep(time.Second)
		}
		f.expect(t, 0, 0, next)
	})
}

func TestADamagedCountIsNotTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{entry: fmt.Sprintf(`{"written":%d,"count":{"open":3}}`, time.Now().UnixMilli())}
		pods := f.start(t, &pod{})
		if s := pods[0].Status(); s.Open != 0 || s.IsCurrent() {
			t.Errorf("the pod has %+v", s)
		}
		f.expect(t, 1, 3*Beat, pods)
	})
}
