package load

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/oncegate/oncegate/dedup/sequence"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/raw"
)

// producer is one connection. One goroutine writes, one reads.
type producer struct {
	load     *Load
	conn     net.Conn
	template *template

	start       time.Time
	from, until time.Time      // the measured time
	due         chan time.Time // nil in a closed loop

	slots   chan struct{} // filled by the writer, emptied by the reader
	flights chan flight   // requests that wait for an answer; closed by the writer
	acked   atomic.Int64  // batches below this number have been answered

	// Only the reader uses these.
	bases     []int64 // offset of batch 0 for each partition
	answer    wire.ProduceResponse
	latencies []time.Duration
	requests  int64
	retries   int64
}

// flight is a request that waits for its answer.
type flight struct {
	at          time.Time // when it was due
	correlation int32
	batch       int64 // which one, counted from 0; a retry repeats a number
	retry       bool
}

func (l *Load) newProducer(addr string, n int) (*producer, error) {
	c, err := raw.Dial(addr, time.Minute)
	if err != nil {
		return nil, err
	}
	p := &producer{load: l, conn: c.Conn, slots: make(chan struct{}, l.InFlight), flights: make(chan flight, l.InFlight)}
	if l.Groups > 0 {
		n %= l.Groups
	}
	pid := int64(-1)
	if !l.Plain {
		if pid, err = c.ProducerID(); err != nil {
			return p, err
		}
	}
	switch {
	case l.Orders:
		p.template, err = newOrdersTemplate(l.Topic, n, l.Keys, pid)
	case l.Keys > 0:
		p.template, err = newKeyedTemplate(l.Topic, n, l.Keys, pid)
	default:
		p.template, err = newTemplate(l.Topic, n*l.Partitions, l.Partitions, l.BatchBytes, pid)
	}
	return p, err
}

// run sends requests until the time is up, and returns after the last answer.
func (p *producer) run() error {
	writing := make(chan error, 1)
	go func() {
		defer close(p.flights)
		writing <- p.write()
	}()
	err := p.read()
	if err != nil {
		p.conn.Close()
		for range p.flights {
			<-p.slots // the writer may wait for a slot; its next write fails
		}
	}
	return errors.Join(err, <-writing)
}

// write sends requests until time is up.
func (p *producer) write() error {
	time.Sleep(time.Until(p.start))
	batches, retries := int64(0), 0.0
	for n := int32(0); ; n++ {
		f := flight{correlation: n}
		if p.due != nil {
			open := false
			if f.at, open = <-p.due; !open {
				return nil
			}
		}
		p.slots <- struct{}{}
		if p.due == nil {
			if f.at = time.Now(); f.at.After(p.until) {
				return nil
			}
		}
		retries += p.load.Retries
		if acked := p.acked.Load(); retries >= 1 && acked > 0 {
			// The newest answered batch is one of the five that brokers remember,
			// since at most four have followed it.
			retries, f.retry, f.batch = retries-1, true, acked-1
		} else {
			f.batch = batches
			batches++
		}
		p.prepare(n, f.batch)
		p.flights <- f
		if _, err := p.conn.Write(p.template.frame); err != nil {
			return err
		}
	}
}

// prepare makes the template request n, with a batch.
func (p *producer) prepare(n int32, batch int64) {
	if p.load.Plain {
		p.template.correlate(n)
	} else {
		p.template.set(n, p.sequence(batch))
	}
	p.template.renewKeys()
}

// sequence returns the base sequence of a batch. After 2147483647 comes 0.
func (p *producer) sequence(batch int64) int32 {
	return sequence.Wrap(int64(p.load.First) + batch*int64(p.template.records))
}

// read reads and checks the answers to all requests.
func (p *producer) read() error {
	in := &frames{conn: p.conn, buf: make([]byte, 4<<10)}
	for f := range p.flights {
		frame, err := in.next()
		if err == nil {
			err = p.check(f, frame)
		}
		<-p.slots
		if err != nil {
			return fmt.Errorf("request %d of a producer, batch %d (retry: %v): %w", f.correlation, f.batch, f.retry, err)
		}
	}
	return nil
}

// check checks one answer: its place in the order, its error codes and its offsets.
func (p *producer) check(f flight, frame []byte) error {
	if err := p.answer.Peek(version, frame); err != nil {
		return err
	}
	if p.answer.CorrelationID != f.correlation {
		return fmt.Errorf("the answer to request %d came instead", p.answer.CorrelationID)
	}
	if len(p.answer.Partitions) != p.load.Partitions {
		return fmt.Errorf("the answer has %d partitions, not %d", len(p.answer.Partitions), p.load.Partitions)
	}
	for i, a := range p.answer.Partitions {
		if a.ErrorCode != 0 {
			return fmt.Errorf("error %d for partition %d", a.ErrorCode, a.Index)
		}
		if len(p.bases) == i {
			p.bases = append(p.bases, a.BaseOffset)
		}
		// Offsets can't be predicted if retries are stored again, or if others write in between.
		if p.load.Retries > 0 && !p.load.Dedups || p.load.Groups > 0 {
			continue
		}
		if want := p.bases[i] + f.batch*int64(p.template.records); a.BaseOffset != want {
			return fmt.Errorf("offset %d for partition %d, not %d", a.BaseOffset, a.Index, want)
		}
	}
	if !f.retry {
		p.acked.Store(f.batch + 1)
	}
	p.count(f, time.Now())
	return nil
}

// count adds an answer to the result. Throughput counts the answers that came in the
// measured time. In an open loop, latencies count for all requests that were due in it,
// even if the answer came later. Otherwise a subject that stalls would look too good.
func (p *producer) count(f flight, now time.Time) {
	within := func(t time.Time) bool { return t.After(p.from) && t.Before(p.until) }
	if within(now) {
		p.requests++
		if f.retry {
			p.retries++
		}
	}
	if p.due == nil && within(now) || p.due != nil && within(f.at) {
		p.latencies = append(p.latencies, now.Sub(f.at))
	}
}

// frames reads responses, which are small.
type frames struct {
	conn io.Reader
	buf  []byte
	r, w int
}

const maxAnswer = 1 << 20

// next returns the next frame, which is valid until the following call.
func (f *frames) next() ([]byte, error) {
	for {
		if held := f.buf[f.r:f.w]; len(held) >= 4 {
			size := 4 + int(binary.BigEndian.Uint32(held))
			if size > maxAnswer {
				return nil, fmt.Errorf("an answer of %d bytes", size-4)
			}
			if len(held) >= size {
				f.r += size
				return held[4:size], nil
			}
			if size > len(f.buf) {
				f.buf = append(f.buf, make([]byte, size)...)
			}
		}
		f.r, f.w = 0, copy(f.buf, f.buf[f.r:f.w])
		n, err := f.conn.Read(f.buf[f.w:])
		if err != nil {
			return nil, err
		}
		f.w += n
	}
}
