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
	case kmsg.Metadata:
		s.learnTopics(p, body)
		s.observe(p, body)
		return s.rewriteAddresses(p, answer)
	case kmsg.DescribeCluster:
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

// learnTopics learns the topic ids from a Metadata answer (v10 and later, KIP-516). It also
// makes the cluster keep an eye on the leaders of these topics.
func (s *answers) learnTopics(p *pending, body []byte) {
	r, err := wire.DecodeResponse(p.key, p.version, body)
	if err != nil {
		return // rewriting the addresses will fail, too, and report it
	}
	for _, t := range r.(*kmsg.MetadataResponse).Topics {
		if t.Topic != nil && t.ErrorCode == codeNone {
			name := strings.Clone(*t.Topic) // the original lies in the frame's memory
			s.topics.Learn(name, t.TopicID)
			s.proxy.cfg.Cluster.Watch(name)
		}
	}
}

// observe learns the brokers from an answer to a client, if Oncegate can't ask for them
// itself.
func (s *answers) observe(p *pending, body []byte) {
	if !s.proxy.cfg.Cluster.Guarded() {
		return
	}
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
	case *kmsg.DescribeClusterResponse:
		const endpointBrokers = 1 // the others are controllers
		if p.version >= 1 && r.EndpointType != endpointBrokers {
			return
		}
		for _, b := range r.Brokers {
			add(b.NodeID, b.Host, b.Port)
		}
	}
	s.proxy.cfg.Cluster.Observe(brokers)
	// Ports are given out by ascending id, so that they are the same in each Oncegate.
	s.proxy.listeners.update(s.proxy.cfg.Cluster.Brokers())
}
