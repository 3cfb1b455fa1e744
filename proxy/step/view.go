package step

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// View is a Produce request that was read without being decoded. It reuses its memory.
type View struct {
	wire.Produce
	frame []byte // nil if there is none
}

// Read makes v the view of a frame.
func (v *View) Read(request []byte) error {
	v.frame = nil
	if err := v.Peek(request[frame.LengthPrefix:]); err != nil {
		return err
	}
	v.frame = request
	return nil
}

// ReadOnce calls Read, unless v has read this frame since the last Forget.
func (v *View) ReadOnce(request []byte) error {
	if v.frame != nil && &v.frame[0] == &request[0] {
		return nil
	}
	return v.Read(request)
}

// Forget must be called before the memory of the frame may hold another one.
func (v *View) Forget() { v.frame = nil }

// Body returns the frame without its length prefix.
func (v *View) Body() []byte { return v.frame[frame.LengthPrefix:] }

// RecordsOf returns the bytes of batch i.
func (v *View) RecordsOf(i int) []byte { return v.Records(v.Body(), i) }

// IndexOf returns the index in the request of the partition that a response is for. Brokers
// may order the partitions differently, but mostly they don't.
func (v *View) IndexOf(resp *wire.ProduceResponsePartition, guess int) int {
	if guess < len(v.Partitions) {
		part := &v.Partitions[guess]
		if part.Index == resp.Index && part.TopicID == resp.TopicID && string(part.Topic) == string(resp.Topic) {
			return guess
		}
	}
	return v.Find(resp.Topic, resp.TopicID, resp.Index)
}

// Replacements holds other records for some batches of a request, by their indexes.
type Replacements map[int][]byte

// Add notes the records for batch i, unless they are nil.
func (r *Replacements) Add(i int, records []byte) {
	if records == nil {
		return
	}
	if *r == nil {
		*r = make(Replacements)
	}
	(*r)[i] = records
}

// Replace replaces the records of some partitions in p. v must be the view of p. Afterwards p has a new
// frame, and v is the view of that frame.
func (v *View) Replace(p *Request, others Replacements) error {
	if len(others) == 0 {
		return nil
	}
	h := v.Header
	req := kmsg.NewPtrProduceRequest()
	req.Version = h.Version
	if err := req.ReadFrom(p.Frame[frame.LengthPrefix+h.Len:]); err != nil {
		return fmt.Errorf("a Produce request can't be decoded: %w", err)
	}
	i := 0
	for t := range req.Topics {
		for part := range req.Topics[t].Partitions {
			if b, ok := others[i]; ok {
				req.Topics[t].Partitions[part].Records = b
			}
			i++
		}
	}
	out := req.AppendTo(append([]byte(nil), p.Frame[:frame.LengthPrefix+h.Len]...))
	frame.SetLength(out)
	if p.Chunk != nil {
		p.Chunk.Release()
	}
	p.Chunk, p.Frame, p.Sent = nil, out, out
	return v.Read(out)
}
