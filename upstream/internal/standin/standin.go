package standin

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/wire"
)

// standIn answers for a broker what the broker doesn't know, and passes on everything else. Like a
// broker, it handles one request of a connection at a time.
type standIn struct {
	*Emulator
	client *outflow // the rest of Oncegate
	broker net.Conn
	asked  *bufio.Reader // reads from the client
	told   *bufio.Reader // reads from broker

	arrived chan struct{} // an answer has begun to arrive
	taken   chan struct{} // and was read
	reading bool          // an answer has arrived, and taken doesn't know yet
	done    chan struct{} // closed when serve ends

	unheard  atomic.Bool  // a request with acks=0 was sent
	awaited  atomic.Int64 // from then on: the correlation id that has no answer yet, −1 for none
	wasReset atomic.Bool

	leave sync.Once
	left  chan struct{} // closed when the client has closed the connection

	awake int64 // when the broker first told the end of a log; 0 before that

	waitedInVain time.Time // when a search last gave up waiting for the followers

	request  wire.Produce
	answer   wire.ProduceResponse
	buffer   []byte // of the client's request
	received []byte // the broker's last answer, without its length
}

func newStandIn(e *Emulator, client, broker net.Conn) *standIn {
	return &standIn{
		Emulator: e, client: newOutflow(client), broker: broker, asked: bufio.NewReader(client), told: bufio.NewReader(broker),
		arrived: make(chan struct{}), taken: make(chan struct{}), done: make(chan struct{}), left: make(chan struct{}),
	}
}

// listen notices answers, and the end of the connection to the broker. Then it closes the client's
// connection, too.
func (s *standIn) listen() {
	defer s.client.Close()
	defer close(s.arrived)
	for {
		if err := s.nextAnswer(); err != nil {
			return
		}
		select {
		case s.arrived <- struct{}{}:
		case <-s.done:
			return
		}
		select {
		case <-s.taken:
		case <-s.done:
			return
		}
	}
}

// nextAnswer waits until an answer begins to arrive. Some services answer requests with acks=0, too;
// such answers are skipped.
func (s *standIn) nextAnswer() error {
	for {
		_, err := s.told.Peek(prefix)
		if err != nil || !s.unheard.Load() {
			return s.noteEnd(err)
		}
		head, err := s.told.Peek(prefix + 4)
		if err != nil || s.awaited.CompareAndSwap(int64(binary.BigEndian.Uint32(head[prefix:])), -1) {
			return s.noteEnd(err)
		}
		if _, err := s.told.Discard(prefix + int(binary.BigEndian.Uint32(head))); err != nil {
			return s.noteEnd(err)
		}
	}
}

// noteEnd records whether the broker has reset the connection, and returns err.
func (s *standIn) noteEnd(err error) error {
	if errors.Is(err, syscall.ECONNRESET) {
		s.wasReset.Store(true)
	}
	return err
}

// prefix is the size of a frame's length field.
const prefix = 4

// serve handles the client's requests until one of the connections ends.
func (s *standIn) serve() {
	s.handleAll()
	close(s.done)
	s.broker.Close()
	s.client.Close()
	// The client may still be writing. It reads the last answers only after that.
	io.Copy(io.Discard, s.asked)
}

func (s *standIn) handleAll() {
	for {
		s.finish()
		request, err := readFrame(s.asked, s.buffer)
		if err != nil {
			return
		}
		s.buffer = request
		if err := s.handle(request); err != nil {
			s.cfg.Log.Debug("a connection to a broker without idempotence ended", zap.Stringer("broker", s.broker.RemoteAddr()), zap.Error(err))
			return
		}
		if cap(s.buffer) > keptBytes {
			s.buffer, s.request = nil, wire.Produce{} // which refers to the buffer
		}
		if cap(s.received) > keptBytes {
			s.received, s.answer = nil, wire.ProduceResponse{}
		}
	}
}

// keptBytes is how much memory for requests and answers an idle connection keeps.
const keptBytes = 64 << 10

// readFrame reads a frame into memory, with its length.
func readFrame(from *bufio.Reader, memory []byte) ([]byte, error) {
	head, err := from.Peek(prefix)
	if err != nil {
		return nil, err
	}
	size := int32(binary.BigEndian.Uint32(head))
	if size < 0 {
		return nil, fmt.Errorf("a frame of %d bytes", size)
	}
	if n := prefix + int(size); cap(memory) < n {
		memory = make([]byte, n)
	} else {
		memory = memory[:n]
	}
	_, err = io.ReadFull(from, memory)
	return memory, err
}

// finish records that the last answer was read.
func (s *standIn) finish() {
	if s.reading {
		s.reading = false
		select {
		case s.taken <- struct{}{}:
		case <-s.done:
		}
	}
}

// send sends a request to the broker.
func (s *standIn) send(request []byte) error {
	s.finish()
	_, err := s.broker.Write(request)
	return err
}

// forward sends a request to the broker, and waits until its answer begins to arrive.
func (s *standIn) forward(request []byte) error {
	if s.unheard.Load() && len(request) >= prefix+8 {
		s.awaited.Store(int64(binary.BigEndian.Uint32(request[prefix+4:])))
	}
	if err := s.send(request); err != nil {
		return err
	}
	if _, ok := <-s.arrived; !ok {
		return io.ErrUnexpectedEOF
	}
	s.reading = true
	return nil
}

// exchange sends a request to the broker, and returns the answer without its length. The answer is
// valid until the next call.
func (s *standIn) exchange(request []byte) ([]byte, error) {
	err := s.forward(request)
	if err == nil {
		s.received, err = readFrame(s.told, s.received)
	}
	if err != nil {
		return nil, err
	}
	return s.received[prefix:], nil
}

// ask sends a request of Oncegate's own.
func (s *standIn) ask(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	const correlationID = wire.OwnCorrelationID
	request := wire.AppendRequest(make([]byte, prefix), correlationID, s.cfg.ClientID, req)
	binary.BigEndian.PutUint32(request, uint32(len(request)-prefix))
	answer, err := s.exchange(request)
	if err != nil {
		return nil, err
	}
	return wire.DecodeResponse(req.Key(), req.GetVersion(), append([]byte(nil), answer...))
}

// reply sends an answer to the client.
func (s *standIn) reply(answer []byte) error {
	frame := make([]byte, prefix, prefix+len(answer))
	binary.BigEndian.PutUint32(frame, uint32(len(answer)))
	_, err := s.client.Write(append(frame, answer...))
	return err
}

func (s *standIn) handle(request []byte) error {
	h, err := wire.ParseRequestHeader(request[prefix:])
	if err != nil || h.Len < 0 {
		if wire.IsWrapped(request[prefix:]) {
			return s.send(request) // the last token of a Kerberos login gets no answer
		}
		return s.pass(request) // a SASL token, or something new
	}
	switch kmsg.Key(h.Key) {
	case kmsg.Produce:
		return s.produce(request)
	case kmsg.ApiVersions:
		answer, err := s.exchange(request)
		if err == nil {
			answer, err = wire.OfferIdempotence(h.Version, answer)
		}
		if err != nil {
			return err
		}
		return s.reply(answer)
	case kmsg.InitProducerID:
		return s.initProducer(&h, request)
	case kmsg.FindCoordinator:
		if refusal := refuseTransactions(&h, request); refusal != nil {
			s.cfg.Log.Warn("refused a transactional producer: " + noTransactions)
			return s.reply(wire.AppendResponse(nil, h.CorrelationID, refusal))
		}
	}
	return s.pass(request)
}

// pass forwards a request and its answer as they are.
func (s *standIn) pass(request []byte) error {
	if err := s.forward(request); err != nil {
		return err
	}
	head, err := s.told.Peek(prefix)
	if err != nil {
		return err
	}
	_, err = io.CopyN(s.client, s.told, prefix+int64(binary.BigEndian.Uint32(head)))
	return err
}

// initProducer gives out a producer id.
func (s *standIn) initProducer(h *wire.RequestHeader, request []byte) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version = h.Version
	if err := req.ReadFrom(request[prefix+h.Len:]); err != nil {
		return err
	}
	r := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	if req.TransactionalID != nil {
		r.ErrorCode = giveUp
	} else {
		r.ProducerID = s.newID()
	}
	return s.reply(wire.AppendResponse(nil, h.CorrelationID, r))
}

const (
	noTransactions = "this Kafka cluster has no idempotence of its own, and Oncegate can't replace transactions (UPSTREAM_IDEMPOTENCE)"
	// giveUp is the one error after which every client gives up at once. The
	// Java client and librdkafka then show the message.
	giveUp = wire.ClusterAuthorizationFailed
)

// refuseTransactions returns the answer to a producer that looks for its transaction coordinator,
// and nil for other clients.
func refuseTransactions(h *wire.RequestHeader, request []byte) kmsg.Response {
	const forTransactions = 1
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.Version = h.Version
	if req.ReadFrom(request[prefix+h.Len:]) != nil || req.CoordinatorType != forTransactions {
		return nil
	}
	why := noTransactions
	r := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
	r.NodeID, r.ErrorCode, r.ErrorMessage = -1, giveUp, &why
	for _, key := range req.CoordinatorKeys {
		one := kmsg.NewFindCoordinatorResponseCoordinator()
		one.Key, one.NodeID, one.ErrorCode, one.ErrorMessage = key, -1, giveUp, &why
		r.Coordinators = append(r.Coordinators, one)
	}
	return r
}
