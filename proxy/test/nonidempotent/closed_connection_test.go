package nonidempotent_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A program sends messages and closes its connection without waiting for the answers. Oncegate
// decides on some of them while it records the end of that connection. All must be stored.
func TestMessagesBeforeAnEndAreStored(t *testing.T) {
	t.Parallel()
	const letters = "abcdefghijklmnopqrstuvwxyz"
	r := NewRig(t, func(c *proxy.Config) { c.GiveUp = time.Minute })
	c := r.Dial(t)
	r.KeepSending()
	c.WarmUp()
	release := make(chan struct{})
	r.HoldProduce(release)
	sendTogether(c, strings.Split(letters[:dedup.MaxInFlight], ""))
	Eventually(t, "the first ones are in flight", func() bool { return r.Stats().Stamped.Load() == 1+dedup.MaxInFlight })
	sendTogether(c, strings.Split(letters[dedup.MaxInFlight:], ""))
	client := r.TheSession(t).Client().Digest()
	r.Receipts.BeginDisconnect(client) // recording the end takes a while
	c.Conn.Close()
	Eventually(t, "the end is noticed", func() bool { return r.OpenCopies() >= dedup.MaxInFlight })
	close(release)
	direct := r.Direct(t)
	Eventually(t, "the first ones are stored", func() bool { return direct.End(0) > dedup.MaxInFlight })
	Eventually(t, "all are answered", func() bool { return r.Sum(func(s *Session) int { return s.Counts().Queued }) == 0 })
	r.Receipts.EndDisconnect(client)
	Eventually(t, "the session ends", func() bool { return r.Stats().Connections.Load() == 0 })
	Expect(t, "log", direct.Values(), "w"+letters)
}

// A client loses its connection again while it retries. The retry's batch begins with a message that equals
// one before it on that connection. That message is new, but the rest of the batch is still a retry.
func TestRetryBesideAnEqualMessageBeforeAnEnd(t *testing.T) {
	t.Parallel()
	r := NewRig(t, Patient)
	r.HangUp(t, r.Dial(t), Plain(0, "ab", 7))
	equal, retry := ProduceRequest(9, 1, Plain(0, "e", 7)), ProduceRequest(9, 1, Plain(0, "eab", 7))
	closeAfter(t, r, equal, retry)

	c := r.Dial(t)
	Expect(t, "error code", c.Produce(equal)[0].Code, 0)
	Expect(t, "error code", c.Produce(retry)[0].Code, 0)
	Expect(t, "log", c.Values(), "abee")
}

// A job exits without waiting for its last batch, and runs again. Its message "z" is the same in each run, even in its
// timestamp, and so looks like a retry. The other messages of that batch don't, even if one is equal to an earlier one
// on its connection.
func TestNewMessagesBesideARetryAreStored(t *testing.T) {
	t.Parallel()
	r := NewRig(t, Patient)
	r.HangUp(t, r.Dial(t), Plain(0, "z", 8))
	first, last := ProduceRequest(9, 1, Plain(0, "ea", 8)), ProduceRequest(9, 1, Plain(0, "ebzc", 8))
	closeAfter(t, r, first, last)
	Expect(t, "log", r.Direct(t).Values(), "zeaebc")

	c := r.Dial(t)
	for _, retry := range []*kmsg.ProduceRequest{first, last} {
		Expect(t, "error code", c.Produce(retry)[0].Code, 0)
	}
	Expect(t, "log after a retry of all", c.Values(), "zeaebc")
}

// closeAfter sends two requests, and closes their connection. The first is in flight by then, and the second is
// decided on afterwards. There must be one open copy before.
func closeAfter(t *testing.T, r *Rig, first, second *kmsg.ProduceRequest) {
	t.Helper()
	r.AwaitSessions(t, 0)
	c := r.Dial(t)
	release := make(chan struct{})
	held := r.HoldProduce(release)
	c.Send(first)
	<-held
	client := r.TheSession(t).Client().Digest()
	r.Receipts.BeginDisconnect(client) // the next decision waits
	c.Send(second)
	c.Conn.Close()
	Eventually(t, "the end is noticed", func() bool { return r.OpenCopies() == 2 })
	close(release)
	r.Receipts.EndDisconnect(client)
	r.AwaitSessions(t, 0)
}
