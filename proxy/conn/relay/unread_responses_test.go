package relay_test

import (
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// Clients that ask for large answers and read none are disconnected once others wait for the
// memory.
func TestUnreadAnswers_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	r := NewRig(t, func(c *proxy.Config) { c.MemoryBudget = 8 << 20 })
	large := "large"
	r.Broker.ControlKey(int16(kmsg.Metadata), func(asked kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		req := asked.(*kmsg.MetadataRequest)
		if len(req.Topics) != 1 || req.Topics[0].Topic == nil || *req.Topics[0].Topic != large {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		for range 30 { // 900 KB
			topic := kmsg.NewMetadataResponseTopic()
			topic.Topic = new(strings.Repeat("x", 30_000))
			resp.Topics = append(resp.Topics, topic)
		}
		return resp, nil, true
	})
	req := kmsg.NewPtrMetadataRequest()
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = &large
	req.Version, req.Topics = 4, append(req.Topics, topic)

	const clients, asked = 4, 12
	var silent []*Client
	for range clients {
		c := r.Dial(t)
		c.Conn.(*net.TCPConn).SetReadBuffer(4 << 10)
		for range asked {
			c.Send(req)
		}
		silent = append(silent, c)
	}
	other := r.Dial(t)
	other.Ask(req)
	Eventually(t, "a client that reads nothing is disconnected", func() bool { return r.Stats().Connections.Load() < clients+1 })
	for _, c := range silent {
		c.Conn.Close()
	}
	Eventually(t, "the memory is given back", func() bool { return r.Relay.Room.Used() == 0 })
}
