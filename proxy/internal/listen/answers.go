package listen

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/topics"
	"github.com/oncegate/oncegate/upstream"
)

// Rewrite replaces the brokers' addresses in the body of an answer by those of their listeners. A
// redirected client keeps the brokers' own.
func (l *Listeners) Rewrite(key, version int16, body []byte, redirected bool) ([]byte, error) {
	return wire.RewriteAddresses(key, version, body, func(a wire.Address) (string, int32) {
		if redirected {
			l.ensure(a.Node, joinHostPort(a.Host, a.Port))
			return a.Host, a.Port
		}
		return l.Advertise(a.Node, a.Host, a.Port)
	})
}

// Observe learns the brokers from an answer to a client, and the ids of topics (Metadata v10 and
// later, KIP-516).
func (l *Listeners) Observe(key, version int16, body []byte, client string, known *topics.Table) {
	cluster := l.cfg.Kafka.Cluster
	r, err := wire.DecodeResponse(key, version, body)
	if err != nil {
		return // rewriting the addresses will fail, too, and report it
	}
	var brokers []upstream.Broker
	add := func(id int32, host string, port int32) {
		brokers = append(brokers, upstream.Broker{ID: id, Addr: joinHostPort(host, port)})
	}
	switch r := r.(type) {
	case *kmsg.MetadataResponse:
		for _, b := range r.Brokers {
			add(b.NodeID, b.Host, b.Port)
		}
		for _, t := range r.Topics {
			if t.Topic != nil && t.ErrorCode == wire.None {
				known.Learn(strings.Clone(*t.Topic), t.TopicID) // the original lies in the frame's memory
			}
		}
	case *kmsg.DescribeClusterResponse:
		const endpointBrokers = 1 // the others are controllers
		if !cluster.Guarded() || version >= 1 && r.EndpointType != endpointBrokers {
			return
		}
		for _, b := range r.Brokers {
			add(b.NodeID, b.Host, b.Port)
		}
	}
	if len(brokers) == 0 {
		return
	}
	cluster.Observe(brokers)
	// The ports of all brokers are settled before the first address is rewritten.
	if l.take(brokers) && !cluster.Guarded() {
		cluster.Refresh()
	}
	l.doubts.told(client, asked{l.cfg.Clock.Now(), dedup.Link(l.links.Load())})
}
