package proxytest

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// Journaled is a proxy with a journal.
type Journaled struct {
	*Rig
	Dir string
}

func NewJournaled(t *testing.T, broker *kfake.Cluster, dir string, change ...func(*proxy.Config)) *Journaled {
	t.Helper()
	j, err := journal.Open(journal.Config{Dir: dir, Size: 1 << 20, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.Close() })
	return &Journaled{NewRigBefore(t, broker, broker.ListenAddrs(), append(change, func(c *proxy.Config) { c.Journal = j })...), dir}
}

// Kill starts another proxy with a copy of the journal, as if the process had been killed now.
func (r *Journaled) Kill(t *testing.T) *Journaled {
	t.Helper()
	return NewJournaled(t, r.Broker, r.Snapshot(t), func(c *proxy.Config) { c.GiveUp = time.Minute })
}

// Snapshot returns a directory with a copy of the journal. The proxy may still change the file, so it
// is read until it is the same twice. A kill can't leave a mix of two moments.
func (r *Journaled) Snapshot(t *testing.T) (dir string) {
	t.Helper()
	const name = "inflight"
	dir = t.TempDir()
	for before := []byte(nil); ; {
		now, err := os.ReadFile(filepath.Join(r.Dir, name))
		if err != nil || bytes.Equal(now, before) {
			Expect(t, "copying the journal", errors.Join(err, os.WriteFile(filepath.Join(dir, name), now, 0o600)), nil)
			return dir
		}
		before = now
	}
}

// NewUnanswered returns a proxy whose bootstrap address leads to a broker that answers no Produce
// request. stored says which of them it stores. The broker's own address works.
func NewUnanswered(t *testing.T, stored []bool, change ...func(*proxy.Config)) (r *Journaled, c *Client, handled func() bool) {
	t.Helper()
	return newUnanswered(t, new(atomic.Bool), stored, change...)
}

// NewUnansweredBehind is NewUnanswered, but a batch with the value "w" is stored and answered first. Behind it,
// several batches with the timestamp Recent can be in flight.
func NewUnansweredBehind(t *testing.T, stored []bool) (r *Journaled, c *Client, handled func() bool) {
	t.Helper()
	var answers atomic.Bool
	r, c, handled = newUnanswered(t, &answers, stored)
	r.KeepSending()
	answers.Store(true)
	c.WarmUp()
	answers.Store(false)
	return r, c, handled
}

func newUnanswered(t *testing.T, answers *atomic.Bool, stored []bool, change ...func(*proxy.Config)) (r *Journaled, c *Client, handled func() bool) {
	t.Helper()
	broker := NewBroker(t)
	var count atomic.Int32
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key != kmsg.Produce || answers.Load() {
			x.Pass()
			return
		}
		if n := int(count.Load()); n < len(stored) && stored[n] {
			x.Forward()
		}
		count.Add(1)
	}))
	dir := t.TempDir()
	j, err := journal.Open(journal.Config{Dir: dir, Size: 1 << 20, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { j.Close() })
	r = &Journaled{NewRigBefore(t, broker, []string{addr}, append(change, func(c *proxy.Config) { c.Journal, c.GiveUp = j, time.Minute })...), dir}
	t.Cleanup(func() {
		for _, s := range r.Probes() {
			s.Kill()
		}
	})
	c = (&Rig{BrokerAddr: r.Addr().String()}).Dial(t)
	return r, c, func() bool { return int(count.Load()) >= len(stored) }
}

// KillForLong is kill, but the next process comes too late to send anything again.
func (r *Journaled) KillForLong(t *testing.T, change ...func(*proxy.Config)) *Journaled {
	t.Helper()
	dir := r.Snapshot(t)
	j, err := journal.Open(journal.Config{Dir: dir, Size: 1 << 20, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range j.Left {
		n.LeaveToClient()
	}
	j.Close()
	return NewJournaled(t, r.Broker, dir, change...)
}

// KeptIDs returns a change that gives a proxy a copy of the rig's journal of ids, as a kill would leave it now. It must follow the
// change that sets the rules.
func (r *Rig) KeptIDs(t *testing.T) func(*proxy.Config) {
	dir := t.TempDir()
	Expect(t, "copying the ids", os.CopyFS(dir, os.DirFS(r.idsDir)), nil)
	return func(c *proxy.Config) { c.IDs.Journal = journal.Config{Dir: dir, Log: c.Log} }
}

// AfterKill starts another proxy before the rig's broker, with KeptIDs.
func (r *Rig) AfterKill(t *testing.T, change ...func(*proxy.Config)) *Rig {
	t.Helper()
	return NewRigBefore(t, r.Broker, r.Broker.ListenAddrs(), append(change, r.KeptIDs(t))...)
}
