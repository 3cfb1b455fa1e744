package proxy

import (
	"bytes"
	"compress/gzip"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/test/batches"
	"github.com/oncegate/oncegate/test/tier"
)

// A client gets no answer for k=1, then writes k=2, and then k=1 again. The log must end with k=1,
// whatever kind of batch k=2 came in.
func TestOtherBatchesReplaceValues(t *testing.T) {
	t.Parallel()
	for name, newer := range map[string]func(c *testClient) *kmsg.ProduceRequest{
		"without a producer id": func(*testClient) *kmsg.ProduceRequest { return produceValue(1, "2", -1, 10) },
		"acks=0":                func(*testClient) *kmsg.ProduceRequest { return produceValue(0, "2", -1, 10) },
		"with a producer id":    func(c *testClient) *kmsg.ProduceRequest { return produceValue(-1, "2", c.producerID(), 10) },
	} {
		t.Run(name, func(t *testing.T) { replacesValue(t, newer) })
	}
}

func TestBatchTooLargeToReadReplacesValues(t *testing.T) {
	tier.WithoutRace(t)
	t.Parallel()
	const tooMuch = 33 << 20 // more than Oncegate decompresses
	replacesValue(t, func(*testClient) *kmsg.ProduceRequest { return produceValue(1, "2", -1, tooMuch) })
}

// replacesValue checks that an open copy of k=1 answers no retry after newer has written k=2.
func replacesValue(t *testing.T, newer func(*testClient) *kmsg.ProduceRequest) {
	r := newRig(t)
	r.abandon(t, produceValue(1, "1", -1, 0), func() {})
	c := r.dial(t)
	if req := newer(c); req.Acks == 0 {
		c.send(req)
	} else {
		expect(t, "k=2", c.produce(req), []answerOf{{0, 0, 1}})
	}
	direct := r.direct(t)
	eventually(t, "k=2 is stored", func() bool { return direct.end(0) == 3 })
	expect(t, "k=1", c.produce(produceValue(1, "1", -1, 0)), []answerOf{{0, 0, 3}})
}

// The same, but k=2 is in flight when k=1 gets an error, and its success has no offset.
func TestValueWithoutAnOffset(t *testing.T) {
	t.Parallel()
	var r *rig
	var answers atomic.Int32
	r, l := newLyingRig(t, func(_, answer []byte) ([]byte, bool) {
		switch answers.Add(1) {
		case 1:
			eventually(t, "both are in flight", func() bool { return r.InFlight() == 2 })
			return errorInstead(answer, wire.RequestTimedOut), false
		case 2:
			return errorInstead(answer, wire.DuplicateSequenceNumber), false
		}
		return nil, false
	})
	l.tellProduce(l.f)
	c, older, newer := r.dial(t), produceValue(1, "1", -1, 0), produceValue(1, "2", -1, 0)
	first := c.send(older)
	c.send(newer)
	expect(t, "k=1", answersOf(c.receive(older, first))[0].code, wire.RequestTimedOut)
	expect(t, "k=2", answersOf(c.receive(newer, first+1)), []answerOf{{0, 0, -1}})
	expect(t, "k=1 again", c.produce(older), []answerOf{{0, 0, 2}})
}

// A connection has just ended, and it is still being recorded which of its messages may come again.
// Until then, nothing that could replace them is forwarded.
func TestValuesWaitForTheEndOfAConnection(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, b *bubble) {
		r := b.newRig()
		c, direct := r.dial(t), r.direct(t)
		expect(t, "k=1", c.produce(produceValue(1, "1", -1, 0)), []answerOf{{}})
		client := r.theSession(t).Client().Digest()
		r.receipts.Ending(client)
		c.send(produceValue(0, "2", -1, 0))
		synctest.Wait()
		expect(t, "log end", direct.end(0), 1)
		r.receipts.Ended(client)
		eventually(t, "k=2 is stored", func() bool { return direct.end(0) == 2 })
	})
}

// produceValue returns a request to write k=value. If padding is not 0, the batch has a second
// record of so many zeros, and is compressed.
func produceValue(acks int16, value string, producerID int64, padding int) *kmsg.ProduceRequest {
	header, all := batches.Plain(), []kmsg.Record{{Key: []byte("k"), Value: []byte(value)}}
	if header.ProducerID = producerID; producerID >= 0 {
		header.ProducerEpoch, header.FirstSequence = 0, 0
	}
	body := batches.Records(all...)
	if padding > 0 {
		const gzipped = 1
		header.Attributes, all = gzipped, append(all, kmsg.Record{Key: []byte("padding"), Value: make([]byte, padding)})
		var packed bytes.Buffer
		w, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed)
		w.Write(batches.Records(all...))
		w.Close()
		body = packed.Bytes()
	}
	req := produceRequest(9, acks, testBatch{})
	req.Topics[0].Partitions[0].Records = batches.Encode(header, len(all), body)
	return req
}

// A message may be stored, but its client gets no answer. Then it is deleted. An equal message needs
// a copy of its own, although the broker takes it for a duplicate.
func TestDeletedCopyPaysForNothing(t *testing.T) {
	t.Parallel()
	for again, end := range map[string]int64{"a": 2, "ab": 3} { // alone, and with another one
		t.Run(again, func(t *testing.T) {
			r := newRig(t)
			r.abandon(t, produceRequest(9, 1, plain(0, "a", 7)), func() { r.breakUpstreams(0) })
			direct := r.direct(t)
			eventually(t, "the broker has stored it", func() bool { return direct.end(0) == 1 })
			purge := kmsg.NewPtrDeleteRecordsRequest()
			purge.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: testTopic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: 0, Offset: 1}}}}
			expect(t, "purge", direct.ask(purge).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode, 0)
			// Kafka answers the retry of a deleted batch with its old offset. kfake leaves out LogStartOffset.
			r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				resp := refusal(req, 0).(*kmsg.ProduceResponse)
				resp.Topics[0].Partitions[0].BaseOffset, resp.Topics[0].Partitions[0].LogStartOffset = 0, 1
				return resp, nil, true
			})
			c := r.dial(t)
			send := func() int16 { return c.produce(produceRequest(9, 1, plain(0, again, 7)))[0].code }
			eventually(t, "an equal message is stored", func() bool { return send() == 0 })
			expect(t, "log end", direct.end(0), end)
		})
	}
}

// abandon sends a request and closes the connection before the broker answers. Meanwhile, f runs.
func (r *rig) abandon(t *testing.T, req *kmsg.ProduceRequest, f func()) {
	t.Helper()
	release := make(chan struct{})
	c, held := r.dial(t), r.holdProduce(release)
	c.send(req)
	<-held
	c.conn.Close()
	eventually(t, "its client may send it again", func() bool { return r.OpenCopies() == 1 })
	f()
	close(release)
	eventually(t, "the session has ended", func() bool { return r.sum(func(*session) int { return 1 }) == 0 })
}

// A batch was damaged on its way to Oncegate, and holds a retry. It must not get a valid checksum
// when the retry is left out.
func TestDamagedBatchIsRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	damaged := produceRequest(9, 1, plain(0, "ab", 7))
	records := damaged.Topics[0].Partitions[0].Records
	records[bytes.LastIndexByte(records, 'b')] = 'X'
	expect(t, "without a retry in it", r.dial(t).produce(damaged)[0].code, dedup.CodeCorruptMessage)
	r.hangUp(t, r.dial(t), plain(0, "a", 7))
	c := r.dial(t)
	expect(t, "with a retry in it", c.produce(damaged)[0].code, dedup.CodeCorruptMessage)
	expect(t, "log end", c.end(0), 1)
}
