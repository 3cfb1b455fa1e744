package simulate

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// streamLink is a stream's connection to the proxy.
type streamLink struct {
	s          *stream
	broker     int32 // or bootstrapLink
	conn       *conn
	unanswered []*streamRequest
	produce    int16 // the highest version of Produce that is offered
	ready      bool  // it has asked for versions, and logged in
	dead       bool
}

// streamRequest is a request of a stream.
type streamRequest struct {
	correlation int32
	req         kmsg.Request
	batches     [][]*message
	on          *streamLink
	sent, ended time.Duration // ended is when the client got the answer, or lost the connection
	written     []byte        // the proxy's answer
}

// linkTo returns the connection to a broker, or nil if it is not ready. It connects if there is none.
func (s *stream) linkTo(broker int32) *streamLink {
	if l := s.links[broker]; l != nil {
		if !l.ready {
			return nil
		}
		return l
	}
	w := s.w
	addr := w.sites[0].bootstrap()
	if broker != bootstrapLink {
		addr = w.sites[0].listenerOf(w.brokers[broker])
	}
	l := &streamLink{s: s, broker: broker}
	s.links[broker] = l
	var err error
	if l.conn, err = w.net.connect(addr, l, s.name+">"+addr); err != nil {
		l.ended(nil)
		return nil
	}
	// The proxy's dial takes no time. So the round trip of TCP's handshake is spent here.
	w.after(w.plan.setting.kafka, func() { l.send(kmsg.NewPtrApiVersionsRequest(), 3, nil) })
	return nil
}

func (l *streamLink) send(req kmsg.Request, version int16, batches [][]*message) {
	if l.dead {
		return
	}
	s, w := l.s, l.s.w
	req.SetVersion(version)
	s.next++
	a := &streamRequest{correlation: s.next, req: req, batches: batches, on: l, sent: w.now()}
	for _, batch := range batches {
		w.tracef("%s: sends %s as request %d", l.conn.name, describeMessages(batch), a.correlation)
		for _, m := range batch {
			m.tries = append(m.tries, a)
		}
	}
	if batches == nil || !s.plan.noAcks {
		l.unanswered = append(l.unanswered, a)
		s.deepest = max(s.deepest, len(l.unanswered))
	}
	w.net.send(l.conn, wire.AppendRequest(nil, a.correlation, s.name, req), 0, nil)
}

// wrote notes an answer as soon as the proxy has written it.
func (l *streamLink) wrote(frame []byte) {
	i := slices.IndexFunc(l.unanswered, func(a *streamRequest) bool { return a.correlation == int32(binary.BigEndian.Uint32(frame)) })
	if i >= 0 {
		l.unanswered[i].written = frame
	}
}

// succeeded reports whether the proxy has written a success for a partition.
func (a *streamRequest) succeeded(partition int32) bool {
	if a.written == nil {
		return false
	}
	resp, err := wire.DecodeResponse(a.req.Key(), a.req.GetVersion(), a.written)
	if err != nil {
		return false
	}
	answer, has := answerFor(resp.(*kmsg.ProduceResponse), partition)
	return has && answer.ErrorCode == 0
}

func answerFor(resp *kmsg.ProduceResponse, partition int32) (answer kmsg.ProduceResponseTopicPartition, has bool) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.Partition == partition {
				return p, true
			}
		}
	}
	return answer, false
}

// ended is called when the connection is closed. All unanswered requests have failed.
func (l *streamLink) ended(*conn) {
	if l.dead {
		return
	}
	l.dead = true
	s := l.s
	delete(s.links, l.broker)
	for _, a := range l.unanswered {
		a.ended = s.w.now()
		for _, batch := range a.batches {
			batch[0].part.inFlight--
			s.retry(batch)
		}
	}
	for _, p := range s.parts {
		s.lose(p, l.broker)
	}
	if l.broker == bootstrapLink {
		s.asking = false
		s.refreshLater()
	}
}

// frame processes an answer.
func (l *streamLink) frame(_ *conn, frame []byte) {
	if l.dead {
		return
	}
	s, w := l.s, l.s.w
	if got := int32(binary.BigEndian.Uint32(frame)); len(l.unanswered) == 0 || got != l.unanswered[0].correlation {
		w.violate("answers: %s: the answer to request %d is not the next one", l.conn.name, got)
		return
	}
	a := l.unanswered[0]
	l.unanswered = l.unanswered[1:]
	a.ended = w.now()
	resp, err := wire.DecodeResponse(a.req.Key(), a.req.GetVersion(), frame)
	if err != nil {
		w.violate("answers: %s: the client can't decode an answer: %v", l.conn.name, err)
		return
	}
	switch resp := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		for _, k := range resp.ApiKeys {
			if k.ApiKey == int16(kmsg.Produce) {
				l.produce = k.MaxVersion
			}
		}
		l.logIn(resp)
	case *kmsg.SASLHandshakeResponse, *kmsg.SASLAuthenticateResponse:
		l.logIn(resp)
	case *kmsg.MetadataResponse:
		s.asking = false
		s.learn(resp)
	case *kmsg.InitProducerIDResponse:
		s.asking, s.pid = false, resp.ProducerID
	case *kmsg.ProduceResponse:
		for _, batch := range a.batches {
			answer, has := answerFor(resp, batch[0].part.index)
			if !has {
				w.violate("answers: %s: the answer to request %d lacks partition %d", l.conn.name, a.correlation, batch[0].part.index)
				return
			}
			s.answered(l, batch, answer)
		}
	}
	s.pump()
}
