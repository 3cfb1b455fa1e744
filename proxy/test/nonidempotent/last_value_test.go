package nonidempotent_test

import (
	"bytes"
	"compress/gzip"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// A client gets no answer for k=1, then writes k=2, and then k=1 again. The log must end with k=1,
// whatever kind of batch k=2 came in.
func TestOtherBatchesReplaceValues(t *testing.T) {
	t.Parallel()
	for name, newer := range map[string]func(c *Client) *kmsg.ProduceRequest{
		"without a producer id": func(*Client) *kmsg.ProduceRequest { return produceValue(1, "2", -1, 10) },
		"acks=0":                func(*Client) *kmsg.ProduceRequest { return produceValue(0, "2", -1, 10) },
		"with a producer id":    func(c *Client) *kmsg.ProduceRequest { return produceValue(-1, "2", c.ProducerID(), 10) },
	} {
		t.Run(name, func(t *testing.T) { replacesValue(t, newer) })
	}
}

func TestBatchTooLargeToReadReplacesValues_NoRace(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	const tooMuch = 33 << 20 // more than Oncegate decompresses
	replacesValue(t, func(*Client) *kmsg.ProduceRequest { return produceValue(1, "2", -1, tooMuch) })
}

// replacesValue checks that an open copy of k=1 answers no retry after newer has written k=2.
func replacesValue(t *testing.T, newer func(*Client) *kmsg.ProduceRequest) {
	r := NewRig(t)
	abandon(r, t, produceValue(1, "1", -1, 0), func() {})
	c := r.Dial(t)
	if req := newer(c); req.Acks == 0 {
		c.Send(req)
	} else {
		Expect(t, "k=2", c.Produce(req), []Answer{{0, 0, 1}})
	}
	direct := r.Direct(t)
	Eventually(t, "k=2 is stored", func() bool { return direct.End(0) == 3 })
	Expect(t, "k=1", c.Produce(produceValue(1, "1", -1, 0)), []Answer{{0, 0, 3}})
}

// k=1 and k=2 are in flight. k=1 is stored and gets an error, and the success of k=2 has no offset. Neither may be stored
// again.
func TestValueWithoutAnOffset(t *testing.T) {
	t.Parallel()
	var r *Rig
	var answers atomic.Int32
	r, l := NewLyingRig(t, func(_, answer []byte) ([]byte, bool) {
		switch answers.Add(1) {
		case 1:
			Eventually(t, "both are in flight", func() bool { return r.Stats().Stamped.Load() == 3 })
			return ErrorInstead(answer, wire.RequestTimedOut), false
		case 2:
			return ErrorInstead(answer, wire.DuplicateSequenceNumber), false
		}
		return nil, false
	})
	c, older, newer := r.Dial(t), produceValues("1"), produceValues("2")
	r.KeepSending()
	c.WarmUp()
	l.TellProduce(l.F)
	first := c.Send(older)
	c.Send(newer)
	Expect(t, "k=1", AnswersOf(c.Receive(older, first)), []Answer{{0, 0, 1}})
	Expect(t, "k=2", AnswersOf(c.Receive(newer, first+1))[0].Code, 0)
	Expect(t, "log", c.Values(), "w12")
}

// A connection has just ended, and it is still being recorded which of its messages may come again.
// Until then, nothing that could replace them is forwarded.
func TestValuesWaitForTheEndOfAConnection(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig()
		c, direct := r.Dial(t), r.Direct(t)
		Expect(t, "k=1", c.Produce(produceValue(1, "1", -1, 0)), []Answer{{}})
		client := r.TheSession(t).Client().Digest()
		r.Receipts.BeginDisconnect(client)
		c.Send(produceValue(0, "2", -1, 0))
		synctest.Wait()
		Expect(t, "log end", direct.End(0), 1)
		r.Receipts.EndDisconnect(client)
		Eventually(t, "k=2 is stored", func() bool { return direct.End(0) == 2 })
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
	req := ProduceRequest(9, acks, Batch{})
	req.Topics[0].Partitions[0].Records = batches.Encode(header, len(all), body)
	return req
}

// A message may be stored, but its client gets no answer. Then it is deleted. An equal message needs
// a copy of its own, although the broker takes it for a duplicate.
func TestDeletedCopyPaysForNothing(t *testing.T) {
	t.Parallel()
	for again, end := range map[string]int64{"a": 2, "ab": 3} { // alone, and with another one
		t.Run(again, func(t *testing.T) {
			r := NewRig(t)
			abandon(r, t, ProduceRequest(9, 1, Plain(0, "a", 7)), func() { r.BreakUpstreams(0) })
			direct := r.Direct(t)
			Eventually(t, "the broker has stored it", func() bool { return direct.End(0) == 1 })
			purge := kmsg.NewPtrDeleteRecordsRequest()
			purge.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: 0, Offset: 1}}}}
			Expect(t, "purge", direct.Ask(purge).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode, 0)
			// Kafka answers the retry of a deleted batch with its old offset. kfake leaves out LogStartOffset.
			r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
				resp := Refusal(req, 0).(*kmsg.ProduceResponse)
				resp.Topics[0].Partitions[0].BaseOffset, resp.Topics[0].Partitions[0].LogStartOffset = 0, 1
				return resp, nil, true
			})
			c := r.Dial(t)
			send := func() int16 { return c.Produce(ProduceRequest(9, 1, Plain(0, again, 7)))[0].Code }
			Eventually(t, "an equal message is stored", func() bool { return send() == 0 })
			Expect(t, "log end", direct.End(0), end)
		})
	}
}

// The same, but Oncegate has seen the broker's success before the message is deleted.
func TestStoredCopyThatIsDeletedPaysForNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		deleted    int64
		retry, log string
	}{
		"the control: nothing is deleted": {1, "ab", "ab"},
		"all":                             {3, "ab", "ab"},
		"with a new message":              {3, "abc", "abc"},
		"a part":                          {2, "ab", "bab"},
		"a part that is not retried":      {2, "b", "b"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := NewRig(t)
			direct := r.Direct(t)
			direct.Produce(ProduceRequest(9, 1, Plain(0, "w", 7)))
			r.HangUp(t, r.Dial(t), Plain(0, "ab", 7))
			purge := kmsg.NewPtrDeleteRecordsRequest()
			purge.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: c.deleted}}}}
			Expect(t, "purge", direct.Ask(purge).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode, 0)
			Expect(t, "retry", r.Dial(t).Produce(ProduceRequest(9, 1, Plain(0, c.retry, 7)))[0].Code, 0)
			Expect(t, "messages in the log", direct.End(0)-c.deleted, int64(len(c.log)))
		})
	}
}

// abandon sends a request and closes the connection before the broker answers. Meanwhile, f runs.
func abandon(r *Rig, t *testing.T, req *kmsg.ProduceRequest, f func()) {
	t.Helper()
	release := make(chan struct{})
	c, held := r.Dial(t), r.HoldProduce(release)
	c.Send(req)
	<-held
	c.Conn.Close()
	Eventually(t, "its client may send it again", func() bool { return r.OpenCopies() == 1 })
	f()
	close(release)
	Eventually(t, "the session has ended", func() bool { return r.Sum(func(*Session) int { return 1 }) == 0 })
}

// A batch was damaged on its way to Oncegate, and holds a retry. It must not get a valid checksum
// when the retry is left out.
func TestDamagedBatchIsRefused(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	damaged := ProduceRequest(9, 1, Plain(0, "ab", 7))
	records := damaged.Topics[0].Partitions[0].Records
	records[bytes.LastIndexByte(records, 'b')] = 'X'
	Expect(t, "without a retry in it", r.Dial(t).Produce(damaged)[0].Code, dedup.CodeCorruptMessage)
	r.HangUp(t, r.Dial(t), Plain(0, "a", 7))
	c := r.Dial(t)
	Expect(t, "with a retry in it", c.Produce(damaged)[0].Code, dedup.CodeCorruptMessage)
	Expect(t, "log end", c.End(0), 1)
}
