package idfilter

import (
	"time"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/writer"
	"github.com/oncegate/oncegate/proxy/writer/core"
)

// This file writes a batch whose timestamps are in the future, or far in the past, with a date; see records.Batch.Dated.

// writeDated writes a batch, with a date if it needs one, and returns it as it was sent.
func (j *job) writeDated(to *writer.Job, raw []byte, slot core.Stamp) (sent []byte, r writer.Result) {
	if dated := j.dated(raw); dated != nil {
		// A date takes a few bytes in each record, and maybe another codec. That must not cost a batch which is taken without it.
		r := to.Write(dated, slot)
		if code := r.Response.ErrorCode; r.AllFailed || code != wire.MessageTooLarge && code != wire.UnsupportedCompressionType {
			return dated, r
		}
	}
	return raw, to.Write(raw, slot)
}

// dated returns nil if the batch needs no date, or can't be read.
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

// topicCompression returns "" if the broker does not tell.
func (j *job) topicCompression() string {
	const withZstd = 7 // the first version of Produce that may have it
	entry, _ := j.cfg.compressions.Load(j.batch.Topic)
	known, _ := entry.(compression)
	if time.Since(known.askedAt) > time.Minute {
		j.w.LeaveRound()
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
