package emulator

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

	"github.com/oncegate/oncegate/internal/kafka/versions"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// standIn sits between Oncegate and one connection to a broker. It answers the requests that need
// idempotence, and forwards all others. Like a broker, it handles one request of a connection at a time.
type standIn struct {
	*Emulator
	client     *responseBuffer // the rest of Oncegate
	broker     net.Conn
	fromClient *bufio.Reader // reads from the client
	fromBroker *bufio.Reader // reads from broker

	arrived chan struct{} // a response has begun to arrive
	taken   chan struct{} // that response was read
	reading bool          // a response has arrived, and nothing was sent on taken yet
	done    chan struct{} // closed when serve ends

	sentAcks0 atomic.Bool  // a request with acks=0 was sent
	awaited   atomic.Int64 // once sentAcks0 is set: the correlation id that awaits its response, −1 for none
	wasReset  atomic.Bool

	leave sync.Once
	left  chan struct{} // closed when the client has closed the connection

	offered versions.Offered // nil before the first request of Oncegate's own

	firstEndAt int64 // when the broker first returned the end of a log; 0 before that

	waitTimedOut time.Time // when a search last gave up waiting for the followers

	request  wire.Produce
	response wire.ProduceResponse
	buffer   []byte // of the client's request
	received []byte // the broker's last response, without its length
}

func newStandIn(e *Emulator, client, broker net.Conn) *standIn {
	return &standIn{
		Emulator: e, client: newResponseBuffer(client), broker: broker, fromClient: bufio.NewReader(client), fromBroker: bufio.NewReader(broker),
		arrived: make(chan struct{}), taken: make(chan struct{}), done: make(chan struct{}), left: make(chan struct{}),
	}
}

// listen notices responses, and the end of the connection to the broker. Then it closes the client's
// connection, too.
func (s *standIn) listen() {
	defer s.client.Close()
	defer close(s.arrived)
	for {
		if err := s.awaitResponse(); err != nil {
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

// awaitResponse waits until a response begins to arrive. Some services answer requests with acks=0, too;
// such responses are skipped.
func (s *standIn) awaitResponse() error {
	for {
		_, err := s.fromBroker.Peek(prefix)
		if err != nil || !s.sentAcks0.Load() {
			return s.noteEnd(err)
		}
		head, err := s.fromBroker.Peek(prefix + 4)
		if err != nil {
			return s.noteEnd(err)
		}
		correlationID := int64(binary.BigEndian.Uint32(head[prefix:]))
		wasAwaited := s.awaited.CompareAndSwap(correlationID, -1)
		if wasAwaited {
			return nil
		}
		if _, err := s.fromBroker.Discard(prefix + int(binary.BigEndian.Uint32(head))); err != nil {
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
	// The client may still be writing. It reads the last responses only after that.
	io.Copy(io.Discard, s.fromClient)
}

func (s *standIn) handleAll() {
	for {
		s.finish()
		request, err := readFrame(s.fromClient, s.buffer)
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
			s.received, s.response = nil, wire.ProduceResponse{}
		}
	}
}

// keptBytes is how much memory for requests and responses an idle connection keeps.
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

// finish records that the last response was read.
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

// forward sends a request to the broker, and waits until its response begins to arrive.
func (s *standIn) forward(request []byte) error {
	if s.sentAcks0.Load() && len(request) >= prefix+8 {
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

// exchange sends a request to the broker, and returns the response without its length. The response is
// valid until the next call.
func (s *standIn) exchange(request []byte) ([]byte, error) {
	err := s.forward(request)
	if err == nil {
		s.received, err = readFrame(s.fromBroker, s.received)
	}
	if err != nil {
		return nil, err
	}
	return s.received[prefix:], nil
}

// ask sends a request of Oncegate's own, in a version that the broker offers.
func (s *standIn) ask(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if s.offered == nil {
		resp, err := s.roundTrip(kmsg.NewPtrApiVersionsRequest())
		if err != nil {
			return nil, err
		}
		s.offered = versions.In(resp.(*kmsg.ApiVersionsResponse))
	}
	if req.Key() == int16(kmsg.ApiVersions) {
		return &kmsg.ApiVersionsResponse{ApiKeys: s.offered}, nil
	}
	req, err := s.offered.Fit(req)
	if err != nil {
		return nil, err
	}
	return s.roundTrip(req)
}

func (s *standIn) roundTrip(req kmsg.Request) (kmsg.Response, error) {
	correlationID := wire.OwnCorrelationID()
	request := wire.AppendRequest(make([]byte, prefix), correlationID, s.cfg.ClientID, req)
	binary.BigEndian.PutUint32(request, uint32(len(request)-prefix))
	resp, err := s.exchange(request)
	if err != nil {
		return nil, err
	}
	return wire.DecodeResponse(req.Key(), req.GetVersion(), append([]byte(nil), resp...))
}

// reply sends a response to the client.
func (s *standIn) reply(resp []byte) error {
	frame := make([]byte, prefix, prefix+len(resp))
	binary.BigEndian.PutUint32(frame, uint32(len(resp)))
	_, err := s.client.Write(append(frame, resp...))
	return err
}

func (s *standIn) handle(request []byte) error {
	h, err := wire.ParseRequestHeader(request[prefix:])
	if err != nil || h.Len < 0 {
		if wire.IsWrapped(request[prefix:]) {
			return s.send(request) // the last token of a Kerberos login gets no response
		}
		return s.pass(request) // a SASL token, or something new
	}
	switch kmsg.Key(h.Key) {
	case kmsg.Produce:
		return s.produce(request)
	case kmsg.ApiVersions:
		resp, err := s.exchange(request)
		if err == nil {
			resp, err = wire.OfferIdempotence(h.Version, resp)
		}
		if err != nil {
			return err
		}
		return s.reply(resp)
	case kmsg.InitProducerID:
		return s.initProducer(&h, request)
	case kmsg.FindCoordinator:
		if refusal := refuseTransactions(&h, request); refusal != nil {
			notice.TransactionsRefused.LogWith(s.cfg.Log, noTransactions)
			return s.reply(wire.AppendResponse(nil, h.CorrelationID, refusal))
		}
	}
	return s.pass(request)
}

// pass forwards a request and its response as they are.
func (s *standIn) pass(request []byte) error {
	if err := s.forward(request); err != nil {
		return err
	}
	head, err := s.fromBroker.Peek(prefix)
	if err != nil {
		return err
	}
	_, err = io.CopyN(s.client, s.fromBroker, prefix+int64(binary.BigEndian.Uint32(head)))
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
	// giveUp is the only error after which every client gives up at once. The
	// Java client and librdkafka then show the message.
	giveUp = wire.ClusterAuthorizationFailed
)

// refuseTransactions returns the response to a producer that looks for its transaction coordinator,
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
