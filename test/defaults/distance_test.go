package defaults

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// The tests with a distant Kafka run before the others, whose load would add to their waits. Each
// producer writes to one partition, so that many of its requests are on their way there.
const far = 70 * time.Millisecond

const near, farthest = 2 * time.Millisecond, 200 * time.Millisecond

// Nothing goes wrong, and the producers send for long enough that a backlog would show.
func TestDistantKafka(t *testing.T) {
	onlyInFull(t)
	for _, away := range []time.Duration{far, farthest} {
		t.Run(away.String(), func(t *testing.T) {
			st := startStage(t, setting{libraries: chosen(t), brokers: 1, away: away, replicas: onFirstBroker})
			st.play(t, situation{rounds: 2, faultless: true, strike: func(t *testing.T, pairs []*pair) {
				defer st.steadily(t, pairs, 200)()
				time.Sleep(5 * time.Second)
			}})
			st.recount(t)
		})
	}
}

func onFirstBroker(all []*kafka.Broker, _ bool) [][]int32 { return [][]int32{{all[0].ID}} }

// Each distance, and each place for ids, has one run.
func TestDistantLeadersFail(t *testing.T) {
	onlyInFull(t)
	const rule = "IDEMPOTENCY_KEYS=*-through content enforce window=1h"
	t.Run("no rule", func(t *testing.T) { failLeaders(t, farthest) })
	t.Run("memory", func(t *testing.T) { failLeaders(t, far, rule).requireIDs(t) })
	t.Run("Redis", func(t *testing.T) {
		failLeaders(t, near, rule, "IDEMPOTENCY_STORE=redis://"+redis.Start(t).Addr).requireIDs(t)
	})
}

// failLeaders plays each fault of a leader. rule is that of setting.
func failLeaders(t *testing.T, away time.Duration, rule ...string) *stage {
	onePartition := func(all []*kafka.Broker, _ bool) [][]int32 { return spread(all)[:1] }
	st := startStage(t, setting{libraries: chosen(t), brokers: 3, away: away, raisesAcks0: true, rule: rule, replicas: onePartition})
	l := &leaders{stage: st, order: st.cluster.Brokers()}
	run(t, "elections", l.elections)
	run(t, "rolling restart", l.rollingRestart)
	run(t, "killed", l.killed)
	run(t, "frozen", l.frozen)
	run(t, "cut connections", l.cutConnections)
	st.recount(t)
	return st
}

// requireIDs fails unless each Oncegate has applied its rule to all messages.
func (st *stage) requireIDs(t *testing.T) {
	for _, p := range st.playing() {
		count := func(result string) int { return p.gate.Metric(t, `oncegate_keyed_records_total{result="`+result+`"}`) }
		if ids, passed := p.gate.Metric(t, "oncegate_keys"), count("no_key")+count("unchecked"); ids == 0 || passed > 0 {
			t.Errorf("%s: Oncegate knows %d ids, and has stored %d messages without a check", p.Name, ids, passed)
		}
	}
}

// steadily gives the pairs further messages until stop is called, at a rate per second. Unlike feed,
// it doesn't slow down for a producer that is behind.
func (st *stage) steadily(t *testing.T, pairs []*pair, rate int) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var handing sync.WaitGroup
	handing.Go(func() {
		for next := time.Now(); ctx.Err() == nil; next = next.Add(time.Second / time.Duration(rate)) {
			time.Sleep(time.Until(next))
			for _, p := range pairs {
				st.hand(p, 1, small)
			}
		}
	})
	return func() {
		cancel()
		handing.Wait()
	}
}

// leaders moves the leader of a stage's only partition.
type leaders struct {
	*stage
	order []*kafka.Broker // of the replicas; the first one leads
}

const (
	movingRate = 100 // messages a second while leaders move
	// margin is how long producers send before and after a leader moves.
	margin = time.Second
)

// electLast makes the last replica the preferred one, and returns when it leads.
func (l *leaders) electLast(t *testing.T) {
	l.order = []*kafka.Broker{l.order[2], l.order[0], l.order[1]}
	l.assign(t, spread(l.order)[:1])
}

// elections has three preferred leader elections in each round. No broker ends, and no answer is lost.
func (l *leaders) elections(t *testing.T) {
	l.play(t, situation{rounds: 3, movesLeaders: true, isHidden: true, strike: func(t *testing.T, pairs []*pair) {
		defer l.steadily(t, pairs, movingRate)()
		for range 3 {
			time.Sleep(margin)
			l.electLast(t)
			time.Sleep(margin)
		}
	}})
}

// rollingRestart restarts the leader in each round. An election then makes the broker lead whose
// turn is next.
func (l *leaders) rollingRestart(t *testing.T) {
	l.play(t, situation{rounds: len(l.order), movesLeaders: true, isHidden: true, strike: func(t *testing.T, pairs []*pair) {
		defer l.steadily(t, pairs, movingRate)()
		time.Sleep(margin)
		must(t, l.order[0].Stop())
		must(t, l.order[0].Start())
		l.electLast(t)
		time.Sleep(margin)
	}})
}

// replaced is the time after which another broker leads in place of one that has stopped without a word.
const replaced = 13 * time.Second

func (l *leaders) killed(t *testing.T) {
	l.replace(t, (*kafka.Broker).Kill, func(b *kafka.Broker) { must(t, b.Start()) })
}

func (l *leaders) frozen(t *testing.T) { l.replace(t, (*kafka.Broker).Pause, (*kafka.Broker).Resume) }

// replace stops the leader in each round, until another one has taken over.
func (l *leaders) replace(t *testing.T, stop, start func(*kafka.Broker)) {
	l.play(t, situation{rounds: 1, movesLeaders: true, isHidden: true, strike: func(t *testing.T, pairs []*pair) {
		defer l.steadily(t, pairs, movingRate)()
		time.Sleep(margin)
		stop(l.order[0])
		time.Sleep(replaced)
		start(l.order[0])
		l.electLast(t)
	}})
}

// cutConnections resets all connections to the brokers three times in each round.
func (l *leaders) cutConnections(t *testing.T) {
	l.play(t, situation{rounds: 2, isHidden: true, strike: func(t *testing.T, pairs []*pair) {
		defer l.steadily(t, pairs, movingRate)()
		for range 3 {
			time.Sleep(2 * margin)
			l.distance.Cut()
		}
	}})
}
