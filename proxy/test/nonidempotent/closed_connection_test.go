package proxy

import (
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/proxy/internal/produce/ownids"
)

// A program sends messages and closes its connection without waiting for the answers. Oncegate
// decides on some of them while it records the end of that connection. All must be stored.
func TestMessagesBeforeAnEndAreStored(t *testing.T) {
	t.Parallel()
	const letters = "abcdefghijklmnopqrstuvwxyz"
	r := newRig(t, func(c *Config) { c.GiveUp = time.Minute })
	c := r.dial(t)
	release := make(chan struct{})
	r.holdProduce(release)
	c.sendTogether(strings.Split(letters[:ownids.Most], ""))
	eventually(t, "the first ones are in flight", func() bool { return r.Stats().Stamped.Load() == ownids.Most })
	c.sendTogether(strings.Split(letters[ownids.Most:], ""))
	client := r.theSession(t).Client().Digest()
	r.receipts.Ending(client) // recording the end takes a while
	c.conn.Close()
	eventually(t, "the end is noticed", func() bool { return r.OpenCopies() == ownids.Most })
	close(release)
	direct := r.direct(t)
	eventually(t, "the first ones are stored", func() bool { return direct.end(0) >= ownids.Most })
	eventually(t, "all are answered", func() bool { return r.sum(func(s *session) int { return s.Counts().Queued }) == 0 })
	r.receipts.Ended(client)
	eventually(t, "the session ends", func() bool { return r.Stats().Connections.Load() == 0 })
	expect(t, "log", direct.values(), letters)
}
