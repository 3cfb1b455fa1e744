package inbox

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"

	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/skipped/deadletter"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// This file finds out in what the open conflicts differ from their originals. It compares a sample, and each letter only once.

// timeToCompare is how long that may delay a count. The next count goes on from there.
const timeToCompare = 1500 * time.Millisecond

// differences has the results for the letters of the last sample. One is nil if its original can never be read.
type differences struct {
	byLetter map[ledger.Place]*fields.Difference
	censuses map[string]*fields.Census // by topic
}

// groupsOf compares the sample of a tally with the originals.
func (c *Counter) groupsOf(ctx context.Context, logs []letterLog, tally *ledger.Tally) (groups fields.Groups) {
	ctx, cancel := context.WithTimeout(ctx, timeToCompare)
	defer cancel()
	known := c.differences.byLetter
	c.differences.byLetter = make(map[ledger.Place]*fields.Difference)
	if tally.Open == 0 || c.differences.censuses == nil {
		c.differences.censuses = make(map[string]*fields.Census)
	}
	with := comparer{c.rule, &c.group.letters, c.differences.censuses}
	for _, at := range tally.Sample() {
		d, isKnown := known[at]
		if !isKnown {
			var err error
			d, err = with.differenceAt(ctx, logs[at.Partition], at.Offset)
			if err != nil && !isLasting(err) {
				continue
			}
		}
		c.differences.byLetter[at] = d
		if d != nil {
			groups = groups.With(*d)
		}
	}
	return groups
}

func isLasting(err error) bool {
	return errors.Is(err, sarama.ErrTopicAuthorizationFailed) || errors.Is(err, sarama.ErrUnknownTopicOrPartition) ||
		errors.Is(err, sarama.ErrOffsetOutOfRange) || errors.Is(err, kafkalog.ErrTooMuch)
}

// comparer reads a rule's letters, and compares them with their originals.
type comparer struct {
	rule     *Rule
	letters  *letterTopic
	censuses map[string]*fields.Census // by topic
}

// differenceAt returns nil if the letter at an offset, or its original, is not found.
func (c *comparer) differenceAt(ctx context.Context, log letterLog, offset int64) (*fields.Difference, error) {
	letter, err := c.letterAt(ctx, log, offset)
	if letter == nil {
		return nil, err
	}
	return c.differenceOf(ctx, letter)
}

// differenceOf returns nil if a letter's original is not found.
func (c *comparer) differenceOf(ctx context.Context, letter *deadletter.Letter) (*fields.Difference, error) {
	if c.censuses[letter.Topic] == nil {
		c.censuses[letter.Topic] = new(fields.Census)
	}
	s := originalSearch{rule: c.rule, letter: letter, census: c.censuses[letter.Topic]}
	s.reader.Registry, s.reader.Topic = c.rule.Registry, letter.Topic
	all := c.letters.all
	if err := s.run(ctx, all.client.Log(all.cluster, letter.Topic, letter.FirstPartition)); s.found == nil {
		return nil, err
	}
	comparison := c.rule.Comparison()
	original, err := fields.ComparedOf(ctx, &s.reader, comparison, s.found)
	if err != nil {
		return nil, err
	}
	skipped, err := fields.ComparedOf(ctx, &s.reader, comparison, &letter.Record)
	if err != nil || !skipped.Meaning.IsKnown() || !original.Meaning.IsKnown() {
		return nil, err
	}
	return new(s.census.Difference(comparison, &original, &skipped).Shortened()), nil
}

func (c *comparer) letterAt(ctx context.Context, log letterLog, offset int64) (letter *deadletter.Letter, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	err = c.letters.read(ctx, log, ledger.Span{offset, offset + 1}, func(h *wire.BatchHeader, raw []byte) error {
		b, err := readBatch(log, h, raw)
		if err != nil {
			return err
		}
		defer b.release()
		for _, r := range b.mattering {
			if r.offset == offset {
				l, _ := deadletter.Unwrap(*r.Clone()) // the ledger has taken it for one
				letter = &l
			}
		}
		return nil
	})
	return letter, err
}

// originalSearch looks for the original of one letter. The records around that show which fields are usual.
type originalSearch struct {
	rule   *Rule
	letter *deadletter.Letter
	census *fields.Census
	reader identity.Reader
	id     []byte
	found  *identity.Record
}

func (s *originalSearch) run(ctx context.Context, log kafkalog.Log) error {
	id, _, err := s.reader.Read(ctx, s.rule.ID(), &s.letter.Record)
	if len(id) == 0 { // it was skipped under another identity
		return err
	}
	s.id = bytes.Clone(id)
	return log.Run(ctx, func(leader *kafkalog.Reader) error {
		span, err := s.span(ctx, leader)
		if err != nil || span.From < 0 {
			return err
		}
		span.SkipDeleted, span.Until = true, func() bool { return s.found != nil }
		_, err = leader.Read(ctx, span, func(h *wire.BatchHeader, raw []byte) { s.see(ctx, h, raw) })
		return err
	})
}

// span returns where the original probably is. From is negative if nothing tells.
func (s *originalSearch) span(ctx context.Context, leader *kafkalog.Reader) (span kafkalog.Span, err error) {
	const neighbours, justBefore, maxReads = 8, 1000, 4 // records, milliseconds, and MiB
	if at := s.letter.FirstOffset; at >= 0 {
		size := min(2*neighbours*s.letter.Bytes(), 1<<20)
		return kafkalog.Span{From: max(0, at-neighbours), End: at + 1, Bytes: int32(size)}, nil
	}
	// The two were sent together.
	span = kafkalog.Span{End: kafkalog.ToCommitted, Reads: maxReads}
	span.From, err = leader.Offset(ctx, kafkalog.AsConsumer, max(0, s.letter.Timestamp-justBefore))
	return span, err
}

func (s *originalSearch) see(ctx context.Context, h *wire.BatchHeader, raw []byte) {
	if h.Control() || s.found != nil && s.census.IsFull() {
		return
	}
	batch, _, err := records.DecodeStored(raw) // reading an id may wait for the Schema Registry
	if err != nil {
		return
	}
	defer batch.Release()
	// Of two Oncegates that fill a slot with the same ids, each may have another order. So the offset names only the batch.
	mayHaveIt := h.BaseOffset+int64(h.LastOffsetDelta) >= s.letter.FirstOffset
	var r identity.Record
	for i := 0; i < batch.Len() && (s.found == nil || !s.census.IsFull()); i++ {
		if !batch.Record(i, &r) {
			continue
		}
		id, _, _ := s.reader.Read(ctx, s.rule.ID(), &r)
		if mayHaveIt && s.found == nil && bytes.Equal(id, s.id) {
			s.found = r.Clone()
		}
		s.census.See(ctx, &s.reader, id, &r)
	}
}
