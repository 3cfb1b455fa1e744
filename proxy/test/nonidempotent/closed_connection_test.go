package nonidempotent_test

import (
	"strings"
	"testing"
	"time"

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
	r.AwaitSessions(t, 0)
	equal, retry := ProduceRequest(9, 1, Plain(0, "e", 7)), ProduceRequest(9, 1, Plain(0, "eab", 7))

	c := r.Dial(t)
	release := make(chan struct{})
	held := r.HoldProduce(release)
	c.Send(equal)
	<-held
	client := r.TheSession(t).Client().Digest()
	r.Receipts.BeginDisconnect(client) // the retry is decided on after the end
	c.Send(retry)
	c.Conn.Close()
	Eventually(t, "the end is noticed", func() bool { return r.OpenCopies() == 2 })
	close(release)
	r.Receipts.EndDisconnect(client)
	r.AwaitSessions(t, 0)

	c = r.Dial(t)
	Expect(t, "error code", c.Produce(equal)[0].Code, 0)
	Expect(t, "error code", c.Produce(retry)[0].Code, 0)
	Expect(t, "log", c.Values(), "abee")
}
