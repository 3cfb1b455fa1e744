package upstream

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// reach remembers which addresses can't be reached and why, so that each change is logged only
// once.
type reach struct {
	log *zap.Logger

	mu      sync.Mutex
	failing map[string]failure
}

type failure struct {
	reason string
	// later is set if connecting worked, but a later step failed.
	later bool
}

func newReach(log *zap.Logger) *reach { return &reach{log: log, failing: make(map[string]failure)} }

// connected records whether connecting to addr succeeded, including TLS.
func (r *reach) connected(addr string, err error) {
	r.mu.Lock()
	before, failed := r.failing[addr]
	r.mu.Unlock()
	if err != nil || failed && !before.later {
		r.note(addr, err, false)
	}
}

// probed records whether the broker at addr answers requests.
func (r *reach) probed(addr string, err error) { r.note(addr, err, isAfterConnecting(err)) }

// isAfterConnecting reports whether a dial has failed at a step behind TLS.
func isAfterConnecting(err error) bool {
	var e *DialError
	return errors.As(err, &e) && (e.Step == StepSASL || e.Step == StepRequest)
}

func (r *reach) note(addr string, err error, later bool) {
	r.mu.Lock()
	before, failed := r.failing[addr]
	if err == nil {
		delete(r.failing, addr)
	} else {
		r.failing[addr] = failure{err.Error(), later}
	}
	r.mu.Unlock()
	switch {
	case err == nil && failed:
		r.log.Info("a broker can be reached again", zap.String("address", addr))
	case err != nil && before.reason != err.Error():
		r.log.Warn("a broker can't be reached", zap.String("address", addr), zap.Error(err))
	}
}

// answered records that a broker has returned the list of brokers. So the failures after
// connecting are over.
func (r *reach) answered() {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.failing, func(_ string, f failure) bool { return f.later })
}

// Reached records that a client was connected to the broker at addr. It may take long until
// Oncegate's own connections lead there again.
func (c *Cluster) Reached(addr string) { c.reach.connected(addr, nil) }

// Failing returns why addresses can't be reached, by address.
func (c *Cluster) Failing() map[string]string {
	c.reach.mu.Lock()
	defer c.reach.mu.Unlock()
	reasons := make(map[string]string, len(c.reach.failing))
	for addr, f := range c.reach.failing {
		reasons[addr] = f.reason
	}
	return reasons
}

// keep forgets every address but these.
func (r *reach) keep(addrs []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for addr := range r.failing {
		if !slices.Contains(addrs, addr) {
			delete(r.failing, addr)
		}
	}
}

// noAnswer is the error of a question that no broker has answered.
type noAnswer struct{ error }

func (e noAnswer) Unwrap() []error { return []error{e.error, sarama.ErrOutOfBrokers} }

// unanswered records why each address has failed, and returns one error for all.
func (c *Cluster) unanswered(ctx context.Context, errs []error) error {
	if c.life.Err() != nil {
		return errClosed
	}
	reached := false
	for _, err := range errs {
		var dial *DialError
		if !errors.As(err, &dial) {
			reached = reached || !errors.Is(err, ErrOtherCluster)
		} else if ctx.Err() == nil {
			c.reach.probed(dial.Addr, err)
		}
	}
	err := errors.Join(errs...)
	if reached {
		err = fmt.Errorf("%w: %w", errReachable, err)
	}
	return noAnswer{err}
}

var errReachable = errors.New("the bootstrap addresses answer, but no broker returned the cluster's metadata")

// probe asks the broker at addr for its api versions, which every broker tells without a
// login. It returns why that fails.
func (c *Cluster) probe(addr string) error {
	ctx, cancel := context.WithTimeout(c.life, c.cfg.DialTimeout)
	defer cancel()
	conn, err := c.dialer.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err = roundTrip(ctx, conn, c.cfg.ClientID, kmsg.NewPtrApiVersionsRequest()); err != nil {
		return c.dialer.explainRequest(addr, err)
	}
	return nil
}

// explainRequest turns the error of the first request into a DialError.
func (d *Dialer) explainRequest(addr string, err error) error {
	e := &DialError{Addr: addr, Step: StepRequest, Err: reason(err)}
	switch {
	case errors.Is(err, errTLSAlert):
		e.Err = errTLSAlert
		e.Advice = "the port speaks TLS: set UPSTREAM_TLS=on, or use the broker's plaintext port"
	case closed(err):
		e.Err = errors.New("the broker accepts the connection and closes it")
		e.Advice = "the port may need TLS (UPSTREAM_TLS=on), or may not be Kafka's"
		if d.cfg.TLS != nil {
			e.Advice = "the broker may want a client certificate (UPSTREAM_TLS_CERT_FILE), or the port may not be Kafka's"
		}
	case timedOut(err):
		e.Err = errors.New("the broker accepts the connection and does not answer")
		e.Advice = "check whether it hangs, and whether the port speaks Kafka"
	default:
		e.Advice = adviceOnAlert(err)
	}
	return e
}

// errTLSAlert means that the answer is not a frame but an alert from a TLS server.
var errTLSAlert = errors.New("the answer is TLS")

// errHTTP means that the answer is from a web server.
var errHTTP = errors.New("the answer is HTTP, so this is not a Kafka port; check UPSTREAM_BROKERS")

// answerLimit limits the answers to Oncegate's own questions, in bytes.
const answerLimit = 64 << 20

// roundTrip sends one request and reads its answer.
func roundTrip(ctx context.Context, conn net.Conn, clientID string, req kmsg.Request) (kmsg.Response, error) {
	if deadline, ok := ctx.Deadline(); ok {
		conn.SetDeadline(deadline)
	}
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	const correlation = 1
	if _, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, req, correlation)); err != nil {
		return nil, err
	}
	var head [8]byte
	if _, err := io.ReadFull(conn, head[:5]); err != nil {
		return nil, err
	}
	// Read as a frame's length, a TLS alert would be 352 MB or more.
	if head[0] == 0x15 && head[1] == 0x03 {
		return nil, errTLSAlert
	}
	if string(head[:5]) == "HTTP/" {
		return nil, errHTTP
	}
	if _, err := io.ReadFull(conn, head[5:]); err != nil {
		return nil, err
	}
	size := int(binary.BigEndian.Uint32(head[:]))
	if size < 4 || size > answerLimit {
		return nil, fmt.Errorf("the answer of %d bytes is no Kafka answer", size)
	}
	if got := binary.BigEndian.Uint32(head[4:]); got != correlation {
		return nil, fmt.Errorf("the answer is to request %d, not to %d", got, correlation)
	}
	body := make([]byte, size-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	// The header of ApiVersions' response has no tags in any version (KIP-511).
	if resp.IsFlexible() && resp.Key() != int16(kmsg.ApiVersions) {
		if len(body) == 0 || body[0] != 0 {
			return nil, errors.New("the answer's header has unknown tags")
		}
		body = body[1:]
	}
	return resp, resp.ReadFrom(body)
}
