package emulator

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/emulate"
	"github.com/oncegate/oncegate/dedup/produceerr"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// checked is a batch of a Produce request whose sequence Oncegate checks.
type checked struct {
	i           int // which partition of the request
	at          place
	part        *partition
	batch       emulate.Batch
	header      *wire.BatchHeader
	records     []byte
	ownResponse *wire.PartitionResponse // Oncegate's own response; nil if the batch goes to the broker
}

func (c *checked) respond(code int16, offset int64) {
	c.ownResponse = &wire.PartitionResponse{ErrorCode: code, BaseOffset: offset, LogAppendTime: -1, LogStartOffset: -1}
}

func (c *checked) refuse(code int16) { c.respond(code, -1) }

// produce checks the batches of a Produce request. It forwards the new ones without their producer
// id.
func (s *standIn) produce(request []byte) error {
	req := &s.request
	if err := req.Peek(request[prefix:]); err != nil {
		return err
	}
	batches := s.toCheck(request)
	defer s.release(batches)
	if req.Acks == 0 {
		for i := range batches {
			batches[i].mark()
		}
		s.awaited.Store(-1)
		s.sentAcks0.Store(true)
		return s.send(request)
	}
	for {
		resp, wait, err := s.takeTurn(request, batches)
		if err != nil {
			return err
		}
		if wait <= 0 {
			return s.reply(resp) // after the partitions are unlocked, since the client may not read
		}
		if err := s.pause(wait); err != nil {
			return err
		}
	}
}

// takeTurn locks the batches' partitions, decides on the batches and sends them to the broker. It
// returns the response for the client, or the time until a log has to be searched again.
func (s *standIn) takeTurn(request []byte, batches []checked) (resp []byte, wait time.Duration, err error) {
	for i := range batches {
		select {
		case batches[i].part.turn <- struct{}{}:
			defer func() { <-batches[i].part.turn }()
		case <-s.left:
			return nil, 0, net.ErrClosed
		}
	}
	if err := s.askEnds(batches); err != nil {
		return nil, 0, err
	}
	for i := range batches {
		c := &batches[i]
		if c.ownResponse != nil {
			continue
		}
		later, err := s.decide(c)
		if errors.Is(err, kafkalog.ErrNotCommitted) || errors.Is(err, kafkalog.ErrWithheld) {
			s.waitTimedOut = time.Now()
			err = sarama.ErrNotEnoughReplicas
		}
		if refusal, ok := errors.AsType[sarama.KError](err); ok {
			c.refuse(codeForClient(refusal))
		} else if err != nil {
			return nil, 0, err
		}
		wait = max(wait, later)
	}
	if wait <= 0 {
		resp, err = s.write(request, batches)
	}
	return resp, wait, err
}

// toCheck returns the batches with a producer id, by topic and partition. All requests lock their
// partitions in this order, so there is no deadlock.
func (s *standIn) toCheck(request []byte) []checked {
	all := make([]checked, 0, len(s.request.Partitions))
	for i := range s.request.Partitions {
		part := &s.request.Partitions[i]
		h := &part.Batch
		if part.Problem != wire.BatchOK || h.ProducerID < 0 || h.BaseSequence < 0 {
			continue // the broker refuses it, or stores it without a promise
		}
		at := place{string(part.Topic), part.Index}
		all = append(all, checked{
			i: i, at: at, part: s.partition(at), header: h, records: s.request.Records(request[prefix:], i),
			batch: emulate.Batch{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, First: h.BaseSequence, Last: h.LastSequence()},
		})
	}
	slices.SortFunc(all, func(a, b checked) int {
		return cmp.Or(strings.Compare(a.at.topic, b.at.topic), cmp.Compare(a.at.index, b.at.index))
	})
	return all
}

// mark removes the producer id from the batch, and writes the mark by which a search recognises it.
// See emulate.Batch.Mark.
func (c *checked) mark() {
	epoch, sequence := c.batch.Mark()
	wire.StampBatch(c.records, -1, epoch, sequence)
}

// codeForClient returns the error code for the client of a batch, if the broker has refused a
// request about its partition.
func codeForClient(refusal sarama.KError) int16 {
	switch refusal {
	case sarama.ErrUnknownTopicOrPartition, sarama.ErrTopicAuthorizationFailed, sarama.ErrInvalidTxnState:
		return int16(refusal)
	}
	return wire.NotLeaderOrFollower // the client looks for the leader, and tries again
}

// staleEnd is how long a known log end offset is used, in milliseconds. Other producers write to the
// log too, and a search for a lost batch reads only a limited amount.
const staleEnd = 5000

func (s *standIn) isStale(p *partition) bool { return !p.open || s.now() > p.seen+staleEnd }

// askEnds asks for the ends of several logs in one request. It ignores error codes; decide handles them.
func (s *standIn) askEnds(batches []checked) error {
	if len(batches) < 2 {
		return nil
	}
	req := kafkalog.NewListOffsets(kafkalog.AsConsumer)
	asked := make(map[place]*partition)
	for i := range batches {
		c := &batches[i]
		if !s.isStale(c.part) {
			continue
		}
		kafkalog.AddToListOffsets(req, c.at.topic, kafkalog.Newest, c.at.index)
		asked[c.at] = c.part
	}
	if len(asked) == 0 {
		return nil
	}
	resp, err := s.ask(context.Background(), req)
	if err != nil {
		return err
	}
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, part := range t.Partitions {
			if p := asked[place{t.Topic, part.Partition}]; p != nil && part.ErrorCode == 0 {
				s.reached(p, part.Offset)
			}
		}
	}
	return nil
}

// reached tells the core where a log ends. The wait for batches of an earlier process counts from the
// broker's first response, so that the waits of several partitions don't add up.
func (s *standIn) reached(p *partition, end int64) {
	s.firstEndAt = cmp.Or(s.firstEndAt, s.now())
	if p.open {
		p.core.Reached(end)
	} else {
		p.core.Open(end, s.firstEndAt)
	}
	p.open, p.seen = true, s.now()
}

// decide asks the core about a batch, until there is a verdict or the log has to be searched again
// later. An error may be a sarama.KError, which the client gets.
func (s *standIn) decide(c *checked) (later time.Duration, err error) {
	core, log := &c.part.core, s.log(c.at)
	if c.header.Transactional() {
		return 0, sarama.ErrInvalidTxnState
	}
	if s.isStale(c.part) {
		end, err := log.Offset(context.Background(), kafkalog.AsConsumer, kafkalog.Newest)
		if err != nil {
			// The core has to know of the batch, or the next one may overtake it. If the partition
			// is not open yet, package dedup holds the next one back.
			if c.part.open {
				core.Submit(c.batch, s.IsNew(c.batch.ProducerID), s.now())
			}
			return 0, err
		}
		s.reached(c.part, end)
	}
	s.sweep(c.part)
	for {
		v := core.Submit(c.batch, s.IsNew(c.batch.ProducerID), s.now())
		if (v.Kind == emulate.Answer || v.Kind == emulate.Search) && wire.SumBatch(c.records) != c.header.CRC {
			c.refuse(wire.CorruptMessage) // in the log, it would look like another batch
			return 0, nil
		}
		switch v.Kind {
		case emulate.Write:
			return 0, nil
		case emulate.Refuse:
			c.refuse(v.Code)
			return 0, nil
		case emulate.Answer:
			there, err := s.holds(c, log, v)
			switch {
			case err != nil || c.ownResponse != nil:
				return 0, err
			case !there:
				core.Forget(c.batch, s.now())
				continue
			case v.Code == 0:
				c.respond(0, v.Offset)
			default:
				c.refuse(v.Code)
			}
			return 0, nil
		case emulate.Search:
			if wait := v.At - s.now(); wait > 0 {
				return time.Duration(wait) * time.Millisecond, nil
			}
			if err := s.search(c, log, v); err != nil || c.ownResponse != nil {
				return 0, err
			}
		}
	}
}

// holds reports whether the log still has what an Answer verdict depends on.
func (s *standIn) holds(c *checked, log *logReader, v emulate.Verdict) (bool, error) {
	there, err := log.holds(v.Batch, v.Offset, c.contentOf(v.Batch))
	switch {
	case !errors.Is(err, sarama.ErrTopicAuthorizationFailed):
		return there, err
	case v.Code == 0:
		s.handleAmbiguous(c, err)
		return false, nil
	}
	// The right to write is enough to ask for the end of the log.
	end, err := log.Offset(context.Background(), kafkalog.AsConsumer, kafkalog.Newest)
	return end > v.Offset, err
}

// contentOf returns the records of a batch if c holds them.
func (c *checked) contentOf(b emulate.Batch) []byte {
	if b == c.batch {
		return c.records
	}
	return nil
}

// maxClockSkew is how much the clocks of brokers and clients may differ, if the topic has the
// brokers' timestamps. A longer time would make the first search after a restart slower.
const maxClockSkew = 10 * time.Second

// search carries out a Search verdict.
func (s *standIn) search(c *checked, log *logReader, v emulate.Verdict) (err error) {
	from, began := v.Offset, s.now()
	if from < 0 {
		from, err = log.OffsetSince(context.Background(), s.since(c).Add(-maxClockSkew))
		if err != nil {
			return err
		}
	}
	found, err := log.search(v.Batch, from, c.contentOf(v.Batch), s.cfg.FailAmbiguous)
	core := &c.part.core
	switch {
	case errors.Is(err, sarama.ErrTopicAuthorizationFailed), errors.Is(err, kafkalog.ErrTooMuch), err == nil && found.unmarked && found.offset < 0:
		core.GiveUp(v.Batch, s.now())
		if v.Batch == c.batch {
			s.handleAmbiguous(c, err)
		}
	case err != nil:
		core.Interrupted(v.Batch, found.next)
		return err
	case found.offset < 0:
		core.Absent(v.Batch, found.next, began, s.now())
	default:
		v.Batch.Last = found.last
		core.Found(v.Batch, found.offset, s.now())
	}
	return nil
}

// handleAmbiguous is called if nobody can tell whether a batch is stored. It refuses the batch if the
// settings say so. Otherwise the batch is written again.
func (s *standIn) handleAmbiguous(c *checked, err error) {
	if s.cfg.FailAmbiguous {
		c.refuse(wire.PolicyViolation) // after this error, clients don't send the batch again
	}
	notice.Ambiguous.Log(s.cfg.Log, zap.String("topic", c.at.topic), zap.Int32("partition", c.at.index), zap.Error(err))
}

// pause waits, unless the client closes the connection.
func (s *standIn) pause(d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-s.left:
		return net.ErrClosed
	}
}

// write sends the broker the batches that Oncegate has not answered itself, and tells the core what
// became of them. It returns the response for the client.
func (s *standIn) write(request []byte, batches []checked) ([]byte, error) {
	req := &s.request
	byIndex := make([]*checked, len(req.Partitions))
	local := 0
	for i := range batches {
		c := &batches[i]
		byIndex[c.i] = c
		if c.ownResponse != nil {
			local++
		} else {
			c.mark()
		}
	}
	answered := func(i int) bool { return byIndex[i] != nil && byIndex[i].ownResponse != nil }
	if local > 0 && local == len(req.Partitions) {
		return req.AppendResponse(nil, func(i int) wire.PartitionResponse { return *byIndex[i].ownResponse }), nil
	}
	sent := request
	if local > 0 {
		sent = req.AppendSplit(make([]byte, prefix), request[prefix:], func(i int) bool { return !answered(i) })
		binary.BigEndian.PutUint32(sent, uint32(len(sent)-prefix))
	}
	resp, err := s.exchange(sent)
	if err == nil {
		err = s.response.Peek(req.Header.Version, resp)
	}
	if err != nil {
		s.response.Partitions = nil
	}
	s.learn(batches)
	if err != nil || local == 0 {
		return resp, err
	}
	return req.AppendMerged(nil, &s.response, resp, func(i int) (wire.PartitionResponse, bool) {
		if !answered(i) {
			return wire.PartitionResponse{}, false
		}
		return *byIndex[i].ownResponse, true
	}), nil
}

// learn tells the core what the broker has answered. Without a response, nobody knows whether a batch
// is stored.
func (s *standIn) learn(batches []checked) {
	responses := make([]*wire.ProduceResponsePartition, len(s.request.Partitions))
	for j := range s.response.Partitions {
		p := &s.response.Partitions[j]
		if i := s.request.Find(p.Topic, p.TopicID, p.Index); i >= 0 {
			responses[i] = p
		}
	}
	for i := range batches {
		c := &batches[i]
		if c.ownResponse != nil {
			continue
		}
		t := responses[c.i]
		if t == nil {
			c.part.core.Lost(c.batch, false, s.now())
			continue
		}
		m := produceerr.Of(produceerr.Response{Code: t.ErrorCode, Offset: t.BaseOffset})
		switch {
		case m.Outcome == produceerr.Stored && m.Offset >= 0: // the core needs to know where
			c.part.core.Stored(c.batch, m.Offset, s.now())
			c.part.seen = s.now()
		case m.Outcome != produceerr.Refused:
			c.part.core.Lost(c.batch, true, s.now())
		}
	}
}
