package idfilter

import (
	"slices"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// This file dates a batch whose timestamps are in the future, or far in the past. The date is the time of the write, which goes
// into the batch's base timestamp. Consumers still get the same timestamps. When ids are read back from the topic, the date says
// how long to remember them. By the timestamps alone, they would be kept too long, or forgotten too early.

// needsSlotForDate reports whether a batch without ids must go into a slot all the same, since only there does it get a date.
// Undated, it would look as if it were written before the window, and hide the ids before it (refill.StartSearch).
//
// A batch of tombstones stays undated, since in a slot it would get no receipt for its retry. So does one for a topic that is
// never read back, and one that would now have to wait for missing replicas.
func (j *job) needsSlotForDate(batch *idtable.Batch) bool {
	isValue := func(l records.Lacking) bool { return !l.Tombstone }
	return j.cfg.IDs.NeedsDate(batch) && slices.ContainsFunc(batch.WithoutID, isValue) && !batch.LastValueCounts && !j.w.LacksReplicas
}

// writeDated writes a batch into a slot, with a date if it needs one, and returns the batch as it was sent. A date takes a few
// bytes in each record, and maybe another codec. If the broker refuses the size or the codec, the batch is sent again undated.
func (j *job) writeDated(to *writer.Job, raw []byte, slot core.Stamp) (sent []byte, r writer.Result) {
	if dated := j.dated(raw); dated != nil {
		r := to.Write(dated, slot)
		code := r.Response.ErrorCode
		dateMayBeToBlame := code == wire.MessageTooLarge || code == wire.UnsupportedCompressionType
		if r.AllFailed || !dateMayBeToBlame { // AllFailed: the writer has failed as a whole
			return dated, r
		}
	}
	return raw, to.Write(raw, slot)
}

// dated returns a copy of raw with the present time as its date. It returns nil if the batch needs no date, or can't be read.
func (j *job) dated(raw []byte) []byte {
	if !j.cfg.IDs.NeedsDate(j.batch) {
		return nil
	}
	compression := j.topicCompression()
	decoded, err := records.Open(raw)
	if err != nil {
		return nil
	}
	defer decoded.Release()
	dated, _ := decoded.Dated(time.Now().UnixMilli(), compression)
	return dated
}

// compression is what a broker has said of a topic's compression.type.
type compression struct {
	name    string
	askedAt time.Time
}

// topicCompression returns the codec that a dated batch must use: the topic's compression.type, cached for a minute. A broker
// that compresses a batch anew drops the date. It returns "" if the broker does not tell, or Produce is too old for zstd.
func (j *job) topicCompression() string {
	const withZstd = 7 // the first version of Produce that allows zstd
	entry, _ := j.cfg.compressions.Load(j.batch.Topic)
	known, _ := entry.(compression)
	if time.Since(known.askedAt) > time.Minute {
		j.w.LeaveRound() // the other jobs should not wait for this request
		log := (&kafkalog.ClientConn{Ask: j.w.Ask}).Reader(j.batch.Topic, j.w.To.Index)
		if name, _, err := log.Setting(j.ctx, "compression.type"); err == nil {
			known.name = name
		}
		known.askedAt = time.Now()
		j.cfg.compressions.Store(j.batch.Topic, known)
	}
	if known.name == "zstd" && j.w.To.Version < withZstd {
		return ""
	}
	return known.name
}
