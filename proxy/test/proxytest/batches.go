package proxytest

import (
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/batches"
)

// Batch is a batch for a partition. Its records have one byte each.
type Batch struct {
	Partition int32
	PID       int64
	Epoch     int16
	First     int32
	Count     int32
	Older     int64  // by how much the records behind the first are older
	Values    string // one record for each letter; replaces count
	IDs       string // words: one record for each, with this header "id" unless it is "-", and an equal value if values is empty
	Keyed     bool   // every record has the key "k"
	Timestamp int64
}

// Plain returns a batch without a producer id, with one record for each letter.
func Plain(partition int32, values string, timestamp int64) Batch {
	return Batch{Partition: partition, PID: -1, Epoch: -1, First: -1, Values: values, Timestamp: timestamp}
}

// ProduceRequest returns a request with these batches for Topic.
func ProduceRequest(version, acks int16, batches ...Batch) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = version, acks, 5000
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic = Topic
	for _, b := range batches {
		part := kmsg.NewProduceRequestTopicPartition()
		part.Partition = b.Partition
		part.Records = b.Encode()
		topic.Partitions = append(topic.Partitions, part)
	}
	req.Topics = append(req.Topics, topic)
	return req
}

func (b Batch) Encode() []byte {
	var records []kmsg.Record
	if b.Values != "" {
		b.Count = int32(len(b.Values))
	}
	ids := strings.Fields(b.IDs)
	if len(ids) > 0 {
		b.Count = int32(len(ids))
	}
	for i := range b.Count {
		r := kmsg.Record{Value: []byte{byte(i)}}
		if b.Values != "" {
			r.Value = []byte{b.Values[i]}
		}
		if i > 0 {
			r.TimestampDelta64 = -b.Older
		}
		if b.Keyed {
			r.Key = []byte("k")
		}
		if len(ids) > 0 && ids[i] != "-" {
			r.Headers = []kmsg.Header{{Key: "id", Value: []byte(ids[i])}}
			if b.Values == "" {
				r.Value = []byte("same")
			}
		}
		records = append(records, r)
	}
	header := kmsg.RecordBatch{FirstTimestamp: b.Timestamp, MaxTimestamp: b.Timestamp, ProducerID: b.PID, ProducerEpoch: b.Epoch, FirstSequence: b.First}
	return batches.Of(header, records...)
}

// BigBatch returns a batch with one record of about size bytes.
func BigBatch(pid int64, size int) []byte {
	return batches.Of(kmsg.RecordBatch{ProducerID: pid, FirstTimestamp: 1, MaxTimestamp: 1}, kmsg.Record{Value: make([]byte, size)})
}

// unknownKey is an api key that doesn't exist. The cutter answers it with the request itself,
// from the correlation id on.
const unknownKey = 999

// Idempotent is a producer with a producer id. Each letter is a message. A small one is also its id,
// and a capital has none.
type Idempotent struct {
	PID   int64
	Epoch int16
}

func (p Idempotent) Batch(first int32, letters string) Batch {
	b := Plain(0, letters, Recent)
	b.PID, b.Epoch, b.First = p.PID, p.Epoch, first
	if letters >= "a" {
		for _, v := range letters {
			b.IDs += string(v) + " "
		}
	}
	return b
}

// Recent is a timestamp that is too new for brokers to forget its producer. It is no whole second, so it can prove a retry.
var Recent = time.Now().UnixMilli() | 1

// Mixed returns a batch with a record for each letter. Only the small ones have an id.
func Mixed(letters string) Batch {
	b := Plain(0, letters, Recent)
	for _, r := range letters {
		if unicode.IsUpper(r) {
			r = '-'
		}
		b.IDs += " " + string(r)
	}
	return b
}

// Valued is a batch for partition 0, with one record for each word. A dash is a tombstone.
type Valued struct {
	Words     string
	PID       int64 // 0 for none
	Epoch     int16
	First     int32
	Partition int32
}

func (v Valued) Request(version, acks int16) *kmsg.ProduceRequest {
	header := batches.Plain()
	if v.PID != 0 {
		header.ProducerID, header.ProducerEpoch, header.FirstSequence = v.PID, v.Epoch, v.First
	}
	header.FirstTimestamp, header.MaxTimestamp = Recent, Recent
	var all []kmsg.Record
	for word := range strings.FieldsSeq(v.Words) {
		all = append(all, kmsg.Record{Key: []byte("k"), Value: ValueFor(word)})
	}
	req := ProduceRequest(version, acks, Plain(v.Partition, "a", Recent))
	req.Topics[0].Partitions[0].Records = batches.Of(header, all...)
	return req
}

// ValueFor returns JSON for a word such as a=1, with the id a and the amount 1. For a word such as
// 7:a, it returns Avro with the id a, behind the number of the schema.
func ValueFor(word string) []byte {
	if word == "-" {
		return nil
	}
	if word[1] == ':' {
		return append([]byte{0, 0, 0, 0, word[0] - '0', byte(2 * len(word[2:]))}, word[2:]...)
	}
	id, amount, _ := strings.Cut(word, "=")
	return fmt.Appendf(nil, `{"id":%q,"amount":%q}`, id, amount)
}

// WithIDs returns a batch of equal messages with these ids.
func WithIDs(partition int32, ids string) Batch {
	b := Plain(partition, "", Recent)
	b.IDs = ids
	return b
}

// Singles returns a request for each word, with a record for each letter.
func Singles(acks int16, pid int64, words string) (all []*kmsg.ProduceRequest) {
	first := int32(0)
	for word := range strings.FieldsSeq(words) {
		b := Lettered(0, word)
		if pid >= 0 {
			b.PID, b.Epoch, b.First = pid, 0, first
		}
		all, first = append(all, ProduceRequest(9, acks, b)), first+int32(len(word))
	}
	return all
}

// Lettered returns a batch without a producer id. Each letter is a message, and a small one is also its id.
func Lettered(partition int32, letters string) Batch {
	b := Idempotent{PID: -1, Epoch: -1}.Batch(-1, letters)
	b.Partition = partition
	return b
}
