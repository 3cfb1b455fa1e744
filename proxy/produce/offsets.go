package produce

import (
	"bytes"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
)

// A success has one offset for its whole batch. If the messages don't lie in a row, as behind a repeat, that is −1. Java passes
// this on as "no offset", and knows no other such value. Most libraries count upwards from it, and would report the offsets 0, 1
// and 2 of other messages. They get a number from which the count stays negative.

// noteLibrary learns from an ApiVersions request whether the client may be Java. That names itself since release 2.4.
func (s *Pipeline) noteLibrary(version int16, body []byte) {
	if version == 1 || version == 2 || bytes.Contains(body, []byte("apache-kafka-java")) {
		s.needsMinusOne.Store(true)
	}
}

// forLibrary returns a batch's response, as the client's library must get it.
func (s *Pipeline) forLibrary(b *step.Batch) wire.PartitionResponse {
	a := b.Response
	if a.ErrorCode == wire.None && a.BaseOffset < 0 && !s.needsMinusOne.Load() {
		a.BaseOffset = -int64(max(1, b.Messages)) // the request's own batch may have lost its retries by now
	}
	return a
}
