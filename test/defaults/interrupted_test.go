package defaults

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// member is the only consumer of a group. After a crash, it starts again with a new topic and group, so that it need not
// wait for its old session to end.
type member struct {
	library
	name      string
	bootstrap []string
	crashes   int
	lastCrash error

	topic   string
	written int64 // records in the topic
	*consumer
	ended *atomic.Pointer[error] // nil before the start
}

// interruptConsumers takes all brokers down for some seconds, again and again. Each consumer must read on without a gap.
//
// kafka-python 3 crashes in about one of twelve outages with Kafka alone, too. So only a clear lead in crashes is a
// fault, and there are further outages for as long as a consumer behind Oncegate can get there.
func (o *outages) interruptConsumers(t *testing.T) {
	const mostOutages, convictingLead = 5, 4
	st := o.newStage(t, gate.Start)
	writer := connect(t, o.cluster.Bootstrap())
	var through, twins []*member
	for _, p := range st.pairs {
		through = append(through, &member{library: p.library, name: p.Name + "-through", bootstrap: []string{p.gate.Bootstrap()}})
		twins = append(twins, &member{library: p.library, name: p.Name + "-twin", bootstrap: o.bootstrap(p.library, true)})
	}
	all := slices.Concat(twins, through)
	readOn := func() {
		for _, m := range all {
			m.write(t, writer)
		}
		awaitMembers(twins, longest, func(m *member) { t.Fatalf("no verdict: %s does not read on. %v", m.name, m.consumer) })
		awaitMembers(through, grace, func(m *member) { t.Fatalf("%s does not read on, but its twin does. %v", m.name, m.consumer) })
	}
	for n, again := 1, true; again; n++ {
		for _, m := range all {
			if m.ended == nil {
				o.startMember(t, m)
			}
		}
		readOn()
		bringUp := o.takeDown(t, o.cluster.Brokers())
		down := o.watch(t, st, o.cluster.Brokers())
		for _, m := range all {
			m.write(t, writer)
		}
		time.Sleep(shortOutage)
		down.compareAttempts(t, st)
		if i := slices.IndexFunc(all, (*member).hasReadAll); i >= 0 {
			t.Fatalf("no verdict: %s has read a record during the outage", all[i].name)
		}
		bringUp()
		readOn()

		again = n < times(3)
		for i := range st.pairs {
			through[i].noteCrash()
			twins[i].noteCrash()
			if lead := through[i].crashes - twins[i].crashes; lead < convictingLead && lead+mostOutages-n >= convictingLead && lead > 0 {
				again = true
			}
		}
	}
	for i, p := range st.pairs {
		t.Logf("%-16s crashes: %d behind Oncegate, %d with Kafka alone", p.Name, through[i].crashes, twins[i].crashes)
		if through[i].crashes-twins[i].crashes >= convictingLead {
			t.Errorf("%s crashes more often behind Oncegate, last with: %v", p.Name, through[i].lastCrash)
		}
	}
}

// startMember starts a member at the beginning of a new topic.
func (o *outages) startMember(t *testing.T, m *member) {
	m.topic, m.written = o.createTopic(t, fmt.Sprint(m.name, "-read-", m.crashes)), 0
	var beginning kadm.Offsets
	beginning.AddOffset(m.topic, 0, 0, -1)
	eventually(t, "committing an offset", func(ctx context.Context) error {
		return o.cluster.Admin().CommitAllOffsets(ctx, m.topic, beginning)
	})
	m.consumer = &consumer{next: map[int32]int64{0: 0}}
	program, err := m.ConsumeUntuned(t.Context(), m.bootstrap, m.topic, m.consumer.read)
	must(t, err)
	ended := new(atomic.Pointer[error])
	m.ended = ended
	t.Cleanup(func() { wait.For(wait.Limit, func() bool { return ended.Load() != nil }) })
	go func() {
		err := program.Wait()
		ended.Store(&err)
	}()
}

func (m *member) write(t *testing.T, writer *kgo.Client) {
	t.Helper()
	must(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: m.topic, Key: []byte("order")}).FirstErr())
	m.written++
}

func (m *member) hasReadAll() bool { return m.hasRead(map[int32]int64{0: m.written}) }

// awaitMembers waits until each member has read its whole topic, or has crashed.
func awaitMembers(members []*member, limit time.Duration, stuck func(*member)) {
	deadline := time.Now().Add(limit)
	for _, m := range members {
		if !wait.For(time.Until(deadline), func() bool { return m.ended.Load() != nil || m.hasReadAll() }) {
			stuck(m)
		}
	}
}

func (m *member) noteCrash() {
	if err := m.ended.Load(); err != nil {
		m.crashes++
		m.lastCrash, m.ended = *err, nil
	}
}
