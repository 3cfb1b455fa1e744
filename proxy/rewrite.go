package proxy

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/upstream"
)

// rewrite changes a broker's answer that carries addresses or api versions into what the
// client may see. It also learns topic ids from it.
func (s *answers) rewrite(p *pending, answer []byte) ([]byte, error) {
	var err error
	body := answer[frame.LengthPrefix:]
	switch kmsg.Key(p.key) {
	case kmsg.ApiVersions:
		if body, err = wire.IntersectApiVersions(p.version, body); err == nil && s.proxy.cfg.Dialer.Identifies() {
			body, err = wire.OfferOnly(p.version, body, s.proxy.allows)
		}
		if err == nil && s.proxy.cfg.Credentials != nil {
			body, err = wire.OfferSASL(p.version, body)
		}
	case kmsg.Metadata, kmsg.DescribeCluster:
		s.observe(p, body)
		return s.rewriteAddresses(p, answer)
	default:
		return s.rewriteAddresses(p, answer)
	}
	if err != nil {
		return nil, rewriteError(p, err)
	}
	return withLength(body, answer), nil
}

func rewriteError(p *pending, err error) error {
	return &protocolError{fmt.Sprintf("the broker's %s v%d answer can't be rewritten: %v", kmsg.NameForKey(p.key), p.version, err)}
}

func (s *answers) rewriteAddresses(p *pending, answer []byte) ([]byte, error) {
	body, err := wire.RewriteAddresses(p.key, p.version, answer[frame.LengthPrefix:], func(a wire.Address) (string, int32) {
		if s.redirected {
			s.proxy.listeners.ensure(a.Node, joinHostPort(a.Host, a.Port))
			return a.Host, a.Port
		}
		return s.proxy.listeners.advertise(a.Node, a.Host, a.Port)
	})
	if err != nil {
		return nil, rewriteError(p, err)
	}
	return withLength(body, answer), nil
}

// withLength puts the length prefix before a body. If body is still a part of original, it
// returns original.
func withLength(body, original []byte) []byte {
	if len(body) == len(original)-frame.LengthPrefix && &body[0] == &original[frame.LengthPrefix] {
		return original
	}
	answer := make([]byte, frame.LengthPrefix+len(body))
	copy(answer[frame.LengthPrefix:], body)
	frame.SetLength(answer)
	return answer
}

// observe learns the brokers from an answer to a client, and the ids of topics (Metadata v10 and
// later, KIP-516).
func (s *answers) observe(p *pending, body []byte) {
	cluster := s.proxy.cfg.Cluster
	r, err := wire.DecodeResponse(p.key, p.version, body)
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
			if t.Topic != nil && t.ErrorCode == codeNone {
				s.topics.Learn(strings.Clone(*t.Topic), t.TopicID) // the original lies in the frame's memory
			}
		}
	case *kmsg.DescribeClusterResponse:
		const endpointBrokers = 1 // the others are controllers
		if !cluster.Guarded() || p.version >= 1 && r.EndpointType != endpointBrokers {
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
	if s.proxy.listeners.take(brokers) && !cluster.Guarded() {
		cluster.Refresh()
	}
	s.proxy.listeners.doubts.told(s.session)
}

// watchWritten tells the cluster which topics a Produce request writes to, so that it keeps an eye on
// their leaders and ids. It does not for the topics that clients only ask about: these may be all.
func (s *requests) watchWritten() {
	last := -1
	for i := range s.produce.Partitions {
		part := &s.produce.Partitions[i]
		if part.TopicIndex == last {
			continue
		}
		last = part.TopicIndex
		if len(part.Topic) > 0 {
			s.proxy.cfg.Cluster.Written(part.Topic)
		} else if name := s.topics.Name(nil, part.TopicID); name != "" {
			s.proxy.cfg.Cluster.Watch(name)
		}
	}
}
