package produce

import (
	"bytes"

	"github.com/oncegate/oncegate/internal/kafka/wire"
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

// forLibrary returns a response for a batch, as the client's library must get it.
func (s *Pipeline) forLibrary(a wire.PartitionResponse, part *wire.ProducePartition) wire.PartitionResponse {
	if a.ErrorCode == wire.None && a.BaseOffset < 0 && !s.needsMinusOne.Load() {
		a.BaseOffset = -int64(max(1, part.Batch.RecordCount))
	}
	return a
}
