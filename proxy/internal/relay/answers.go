package relay

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// answers is the half of a session that reads the broker's answers. Its fields are used by its
// own goroutine only.
type answers struct {
	s       *Session
	resumed int   // attempts to repair the upstream connection since its last answer
	held    int64 // memory that gathered answers take; see waitForRoom
}

// errBrokenOff ends a session whose client got only a part of an answer.
var errBrokenOff = errors.New("the client got only a part of an answer")

// read handles the broker's answers until both sides are done. It may use several upstream
// connections, one after the other.
func (a *answers) read() {
	defer close(a.s.up.done)
	for {
		up := a.s.up.current()
		f := frame.New(up, math.MaxInt32, 0, a.flushHeld)
		f.Short = a.tokenAwaited
		err := a.readFrom(f)
		a.flushHeld()
		f.Drop()
		if err == errBrokenOff || err == step.ErrCopyRefused || !a.resume(up, err) {
			a.s.part(err)
			return
		}
	}
}

// heldAnswer is the size of the largest answer that is read into memory as a whole, in bytes.
// Metadata of a million partitions takes some 60 MB.
const heldAnswer = 256 << 20

// readFrom handles the answers of one upstream connection.
func (a *answers) readFrom(f *frame.Reader) error {
	for {
		size, err := f.Head()
		if err != nil {
			return err
		}
		p, err := a.awaiting(f.Word(size))
		if err != nil {
			return err
		}
		now := a.s.cfg.Clock.Now()
		if p != nil && p.answeredAtOnce() && isLate(p.forwarded, now) {
			a.s.beforeLateAnswer(now)
		}
		switch {
		case p == nil:
			if err := f.Stream(io.Discard, size); err != nil {
				return err
			}
			continue
		case p.reply == replyPass && size > frame.ReadChunk:
			err = a.streamAnswer(f, size)
		case size > heldAnswer:
			err = &step.ProtocolError{Fault: fmt.Sprintf("the broker announces an answer of %d bytes to %s, but Oncegate has to hold it in memory and accepts at most %d", size, kmsg.NameForKey(p.key), heldAnswer)}
		default:
			err = a.bufferedAnswer(f, p, size)
		}
		if err != nil {
			return err
		}
		a.resumed = 0
		if a.drained() {
			a.s.finish()
		}
	}
}

// tokenAwaited reports whether the next answer from upstream is a token.
func (a *answers) tokenAwaited() bool {
	a.s.mu.Lock()
	defer a.s.mu.Unlock()
	return a.s.pending.size > 0 && a.s.pending.at(0).reply == replyToken
}

// awaiting returns the request that the next answer belongs to. Answers come in the order of
// the requests, and the correlation id confirms it. It returns nil for an answer to a request that
// wants none (acks=0): Kafka gives none, but some services do.
func (a *answers) awaiting(correlationID int32) (*pending, error) {
	a.s.mu.Lock()
	a.s.heard++
	if a.s.pending.size > 0 && a.s.pending.at(0).reply == replyLocal {
		// One of Oncegate's own answers has to go first. The request goroutine may not have
		// written it yet.
		a.s.mu.Unlock()
		a.s.out.emitReady()
		a.s.mu.Lock()
	}
	defer a.s.mu.Unlock()
	if a.s.pending.size == 0 {
		if a.s.up.unheard {
			return nil, nil
		}
		return nil, &step.ProtocolError{Fault: fmt.Sprintf("the broker answered correlation id %d, but no request is open", correlationID)}
	}
	p := a.s.pending.at(0)
	if p.correlationID != correlationID && p.reply != replyToken {
		if p.behindUnheard {
			return nil, nil
		}
		return nil, &step.ProtocolError{Fault: fmt.Sprintf("the broker answered correlation id %d, but the next answer must be to %d", correlationID, p.correlationID)}
	}
	return p, nil
}

// drained reports whether the session isFinished.
func (a *answers) drained() bool {
	a.s.mu.Lock()
	defer a.s.mu.Unlock()
	a.s.up.noteQuiet()
	return a.s.isFinished()
}

func (a *answers) bufferedAnswer(f *frame.Reader, p *pending, size int) error {
	room := int64(0)
	if p.reply == replyRewrite {
		var err error
		if room, err = a.waitForRoom(size); err != nil {
			return err
		}
	}
	answer, _, err := f.Whole(size)
	a.noteRoom(room)
	if err != nil {
		return err
	}
	a.s.watch.Answer(a.s.cfg.Clock, &p.Request)
	switch p.reply {
	case replyProduce:
		answer, err = a.s.pipe.Settle(&p.Request, answer)
	case replyRewrite:
		answer, err = a.s.rewrite(p.key, p.Version, answer)
	case replyAsked:
		if p.key == int16(kmsg.Produce) && wire.CarriesAddresses(p.key, p.Version) { // the client may get a part of it
			answer, err = a.s.rewriteProduced(p.Version, answer)
		}
		if err == nil {
			p.asked <- bytes.Clone(answer[frame.LengthPrefix:])
		}
	}
	if err != nil {
		return err
	}
	a.s.out.emit(answer)
	return nil
}

// streamAnswer forwards a large answer without holding it in memory.
func (a *answers) streamAnswer(f *frame.Reader, size int) error {
	a.s.out.flush()
	// While this waits for a slow client, nobody notices if the broker closes the connection.
	a.s.client.Endpoint.Disconnected()
	defer a.s.client.Endpoint.Connected()
	a.s.out.mu.Lock()
	var to io.Writer = a.s.socket
	if a.s.client.Gone.Load() {
		to = io.Discard
	}
	a.s.out.written.Add(int64(frame.LengthPrefix + size))
	a.s.out.streaming.Store(true)
	err := f.Stream(to, size)
	a.s.out.streaming.Store(false)
	a.s.out.taken.Store(a.s.out.written.Load())
	a.s.out.mu.Unlock()
	if err != nil {
		// The client has a part of an answer, and nothing can complete it. Usually the client
		// itself has closed the connection.
		a.s.client.Log().Debug("the client got only a part of a large answer", zap.Error(err))
		return errBrokenOff
	}
	a.s.out.emit(nil)
	return nil
}
