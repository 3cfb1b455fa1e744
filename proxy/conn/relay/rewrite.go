package relay

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
)

// rewrite changes the addresses or api versions in a broker's response to those that the client may see.
func (s *Session) rewrite(key, version int16, response []byte) (_ []byte, err error) {
	body := response[frame.LengthPrefix:]
	switch kmsg.Key(key) {
	case kmsg.ApiVersions:
		s.learnVersions(version, body)
		body, err = s.cfg.Login.Offer(version, body)
	case kmsg.Metadata, kmsg.DescribeCluster:
		if meta := s.cfg.Listeners.Observe(key, version, body, s.client.Digest(), s.client.Topics); meta != nil {
			s.pipe.NoteMetadata(meta, s.cfg.Listeners.IsCutOff)
		}
		fallthrough
	default:
		body, err = s.cfg.Listeners.Rewrite(key, version, body, s.redirected)
	}
	if err != nil {
		return nil, &step.ProtocolError{Fault: fmt.Sprintf("the broker's %s v%d answer can't be rewritten: %v", kmsg.NameForKey(key), version, err)}
	}
	return withLength(body, response), nil
}

// learnVersions records the versions in the response to a client's ApiVersions request. Then Oncegate
// need not ask for them before the client's first batch.
func (s *Session) learnVersions(version int16, body []byte) {
	e := s.client.Endpoint
	generation, known := e.Generation(), e.Versions.Load()
	if known != nil && known.Generation == generation {
		return
	}
	resp, err := wire.DecodeResponse(int16(kmsg.ApiVersions), version, body)
	if versions, ok := resp.(*kmsg.ApiVersionsResponse); ok && err == nil && versions.ErrorCode == wire.None {
		e.NoteVersions(generation, versions)
	}
}

func (s *Session) rewriteProduced(version int16, response []byte) ([]byte, error) {
	return s.rewrite(int16(kmsg.Produce), version, response)
}

// withLength puts the length prefix before a body. If body is still a part of original, it
// returns original.
func withLength(body, original []byte) []byte {
	if len(body) == len(original)-frame.LengthPrefix && &body[0] == &original[frame.LengthPrefix] {
		return original
	}
	response := make([]byte, frame.LengthPrefix+len(body))
	copy(response[frame.LengthPrefix:], body)
	frame.SetLength(response)
	return response
}
