package produce

import (
	"fmt"

	"github.com/oncegate/oncegate/internal/frame"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
)

// RefuseOld answers Produce 0–2 with UNSUPPORTED_VERSION. Brokers advertise these
// versions only because librdkafka expects it, and don't serve them. Their messages have
// neither a producer id nor a sequence.
func (s *Pipeline) RefuseOld(p *step.Request, h *wire.RequestHeader, request []byte) error {
	s.view.Forget()
	if err := s.view.PeekOld(request[frame.LengthPrefix:]); err != nil {
		return unreadable(h, err)
	}
	s.client.Log().Warn(fmt.Sprintf("refused a Produce v%d request: the client must use version %d or later (Kafka 0.11, 2017)", h.Version, FirstVersion))
	if s.view.Acks == 0 {
		return &frame.Error{Reason: fmt.Sprintf("a Produce v%d request with acks=0 can't be answered", h.Version)}
	}
	p.AddBatches(&s.view)
	for i := range p.Batches {
		p.Batches[i].AnswerLocally(step.Failure(wire.UnsupportedVersion))
	}
	s.dispatch(p)
	return nil
}
