// Package conflicts finds out how the messages that conflict under a rule differ from the stored ones. The proxy
// keeps only a digest of a stored message, so it can't tell a repeat with a new time from another message. This
// package reads a sample of the stored ones from Kafka. It keeps names of fields, but no content. No decision of
// the proxy depends on it.
package conflicts

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/oncegate/oncegate/internal/audit/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/counts"
)

const (
	sampleTimeout = 10 * time.Second
	maxParts      = 20 // that are remembered for a topic
)

// Finding counts the sampled conflicts of one topic.
type Finding struct {
	Retimed   int // they differ from the stored message only in times and traces
	Different int // they differ in more
	Unread    int // the stored message could not be read
	// Steady is a value for compare= under which the retimed ones are no conflicts. It may be empty.
	Steady string

	parts fields.Differences
}

// OnlyRetimed reports whether the conflicts look like repeats with a new time.
func (f Finding) OnlyRetimed() bool { return f.Different == 0 && f.Retimed > f.Unread }

// Parts returns the headers and fields that differ, for use in a sentence. It names times and traces only if
// nothing else differs.
func (f Finding) Parts() string {
	if f.Different > 0 {
		return fields.Some(f.parts.Parts(fields.InMore))
	}
	return fields.Some(f.parts.Parts(fields.InTimes))
}

// Study compares conflicts with the stored messages.
type Study struct {
	Cluster  kafkalog.Cluster
	Registry *identity.Registry // may be nil

	mu    sync.Mutex
	found map[counts.RuleTopic]Finding
}

// Of returns what is known of a topic's conflicts.
func (s *Study) Of(topic counts.RuleTopic) Finding {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.found[topic]
}

// Run examines samples until ctx ends.
func (s *Study) Run(ctx context.Context, samples <-chan counts.ConflictSample) {
	for {
		select {
		case <-ctx.Done():
			return
		case sample := <-samples:
			found := s.examine(ctx, &sample, s.Of(sample.RuleTopic))
			s.mu.Lock()
			if s.found == nil {
				s.found = make(map[counts.RuleTopic]Finding)
			}
			s.found[sample.RuleTopic] = found
			s.mu.Unlock()
		}
	}
}

// examine returns found, with a sample added.
func (s *Study) examine(ctx context.Context, sample *counts.ConflictSample, found Finding) Finding {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	batch, err := records.Decode(sample.Batch)
	if err != nil {
		found.Unread += len(sample.Conflicts)
		return found
	}
	defer batch.Release()
	var table fields.Table // has a stored message, and then its conflict
	reader := identity.Reader{Registry: s.Registry, Topic: sample.Topic}
	add := func(r *identity.Record) {
		parts, _ := reader.Candidates(ctx, r) // after an error, the value is compared as a whole
		table.Add(r, parts)
	}
	for _, c := range sample.Conflicts {
		var conflict identity.Record
		if !batch.Record(c.Record, &conflict) || s.readStored(ctx, sample.Topic, c, add) != nil {
			found.Unread++
			continue
		}
		add(&conflict)
	}
	parts := make(fields.Differences)
	maps.Copy(parts, found.parts)
	for i := 0; i+1 < len(table.Rows); i += 2 {
		switch table.Compare(&table.Rows[i], &table.Rows[i+1], parts) {
		case fields.InMore:
			found.Different++
		case fields.InTimes:
			found.Retimed++
		}
	}
	if len(found.parts) < maxParts {
		found.parts = parts
	}
	_, by, _ := strings.Cut(sample.Rule, " ")
	if id, err := identity.Of(by); err == nil && len(table.Rows) > 0 {
		found.Steady = table.Steady(id.Parts(), parts)
	}
	return found
}

var errNotStored = errors.New("the log does not show the stored message")

// readStored calls use with the stored message of a conflict, unless it returns an error.
func (s *Study) readStored(ctx context.Context, topic string, c counts.Conflict, use func(*identity.Record)) error {
	if c.Offset < 0 {
		return errNotStored
	}
	isUsed := false
	err := kafkalog.Uncached(s.Cluster, topic, c.Partition).Run(ctx, func(log *kafkalog.Reader) error {
		_, err := log.ReadUpTo(ctx, c.Offset, c.Offset+1, 1, func(h *wire.BatchHeader, raw []byte) {
			batch, isWhole, err := records.DecodeStored(raw)
			if err != nil {
				return
			}
			defer batch.Release()
			var stored identity.Record
			if i := c.Offset - h.BaseOffset; !isUsed && isWhole && 0 <= i && i < int64(batch.Len()) && batch.Record(int(i), &stored) {
				use(&stored)
				isUsed = true
			}
		})
		return err
	})
	if isUsed {
		return nil
	}
	return errors.Join(errNotStored, err)
}
