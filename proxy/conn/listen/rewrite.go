package listen

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step/topics"
	"github.com/oncegate/oncegate/upstream"
)

// Rewrite replaces the brokers' addresses in a response body with the addresses of their listeners. For
// a redirected client, the addresses stay as they are.
func (l *Listeners) Rewrite(key, version int16, body []byte, redirected bool) ([]byte, error) {
	return wire.RewriteAddresses(key, version, body, func(a wire.Address) (string, int32) {
		if redirected {
			l.ensure(a.Node, joinHostPort(a.Host, a.Port))
			return a.Host, a.Port
		}
		return l.Advertise(a.Node, a.Host, a.Port)
	})
}

// Observe learns the brokers from a response to a client. It also learns topic ids from Metadata v10
// and later (KIP-516). It returns the response if that is Metadata. Its strings point into body.
func (l *Listeners) Observe(key, version int16, body []byte, client string, known *topics.Table) (meta *kmsg.MetadataResponse) {
	cluster := l.cfg.Kafka.Cluster
	r, err := wire.DecodeResponse(key, version, body)
	if err != nil {
		return nil // rewriting the addresses will fail, too, and report it
	}
	var brokers []upstream.Broker
	add := func(id int32, host string, port int32) {
		brokers = append(brokers, upstream.Broker{ID: id, Addr: joinHostPort(host, port)})
	}
	switch r := r.(type) {
	case *kmsg.MetadataResponse:
		meta = r
		for _, b := range r.Brokers {
			add(b.NodeID, b.Host, b.Port)
		}
		for _, t := range r.Topics {
			if t.Topic != nil && t.ErrorCode == wire.None {
				known.Learn(strings.Clone(*t.Topic), t.TopicID) // the name points into the frame's memory
			}
		}
	case *kmsg.DescribeClusterResponse:
		const endpointBrokers = 1 // the others are controllers
		if !cluster.LacksLogin() || version >= 1 && r.EndpointType != endpointBrokers {
			return nil
		}
		for _, b := range r.Brokers {
			add(b.NodeID, b.Host, b.Port)
		}
	}
	if len(brokers) == 0 {
		return meta
	}
	cluster.Observe(brokers)
	// All brokers get their ports before the first address is rewritten.
	changed := l.update(brokers)
	if changed && !cluster.LacksLogin() {
		cluster.Refresh()
	}
	l.stale.noteFetch(client, metadataFetch{at: l.cfg.Clock.Now(), newest: dedup.Link(l.links.Load())})
	return meta
}
