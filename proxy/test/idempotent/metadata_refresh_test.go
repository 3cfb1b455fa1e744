package idempotent_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/upstream"
)

// Refreshes stop asking for a topic that nobody writes to. They begin again with the next batch, also if
// that comes over an old connection.
func TestWritingKeepsATopicWatched(t *testing.T) {
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) {
		c.Cluster = upstream.NewCluster(upstream.Config{Brokers: c.Bootstrap, RefreshInterval: 10 * time.Millisecond}, c.Dialer)
	})
	c := r.Dial(t)
	write := func() { Expect(t, "error", c.Produce(ProduceRequest(9, 1, Plain(1, "x", 1)))[0].Code, 0) }
	write()
	var with, withoutInARow atomic.Int32
	r.Broker.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if len(req.(*kmsg.MetadataRequest).Topics) > 0 {
			with.Add(1)
			withoutInARow.Store(0)
		} else {
			withoutInARow.Add(1)
		}
		return nil, nil, false
	})
	Eventually(t, "refreshes without the topic", func() bool { return withoutInARow.Load() > 2 })
	before := with.Load()
	Eventually(t, "a refresh with the topic", func() bool { write(); return with.Load() > before })
}
