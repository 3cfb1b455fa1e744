package proxy

import (
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// keysIn returns a change that notes keys in a directory.
func keysIn(dir string) func(*Config) {
	return func(c *Config) {
		byContent(c)
		c.Keys.Journal.Dir, c.Keys.Journal.Log = dir, zap.NewNop()
	}
}

// killed starts another proxy with a copy of what the first has noted, as if that had been
// killed now.
func killed(t *testing.T, broker *kfake.Cluster, dir string, change ...func(*Config)) (r *rig, copied string) {
	t.Helper()
	copied = t.TempDir()
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return newRigBefore(t, broker, broker.ListenAddrs(), append(change, keysIn(copied))...), copied
}

// Oncegate is killed several times. It still knows which keys are stored, and which may be.
func TestKeysSurviveKills(t *testing.T) {
	t.Parallel()
	broker := newBroker(t)
	dir := t.TempDir()
	r := newRigBefore(t, broker, broker.ListenAddrs(), keysIn(dir))
	expect(t, "stored", r.dial(t).produce(produceRequest(9, 1, plain(0, "ab", recent))), []answerOf{{0, 0, 0}})
	release := make(chan struct{})
	held := r.holdProduce(release)
	c := r.dial(t)
	id := c.send(produceRequest(9, 1, plain(1, "cde", recent)))
	<-held
	next, dir := killed(t, broker, dir)
	close(release)
	c.receive(produceRequest(9, 1), id)
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) { return refusal(req, 7), nil, true })
	expect(t, "not stored", next.dial(t).produce(produceRequest(9, 1, plain(2, "fg", recent)))[0].code, 7)
	for range 2 {
		next, dir = killed(t, broker, dir)
		expect(t, "stored before", next.dial(t).produce(produceRequest(9, 1, plain(0, "ab", recent))), []answerOf{{0, 0, 0}})
		expect(t, "in flight then", next.dial(t).produce(produceRequest(9, 1, plain(1, "dx", recent)))[0].code, 0)
		expect(t, "failed before", next.dial(t).produce(produceRequest(9, 1, plain(2, "g", recent)))[0].code, 0)
		expect(t, "log ends", next.dial(t).ends(3), []int64{2, 4, 1})
	}
	expect(t, "known keys", next.KeyStats().Stored, 7)
}
