package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// fieldsRig is an Oncegate in front of one broker, whose next Produce answer can be held back.
type fieldsRig struct {
	*oncegate
	cluster *kafka.Cluster
	hold    chan chan struct{} // the next Produce answer waits until the channel in it is closed
}

func newFieldsRig(t *testing.T) *fieldsRig {
	r := &fieldsRig{cluster: kafka.Start(t, kafka.Options{Version: kafka.V44, Brokers: 1}), hold: make(chan chan struct{}, 1)}
	upstream := tap.Before(t, r.cluster.Bootstrap()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key != kmsg.Produce {
			x.Pass()
			return
		}
		select {
		case release := <-r.hold:
			answer := x.Forward()
			<-release
			x.Answer(answer)
		default:
			x.Pass()
		}
	}))
	r.oncegate = startOncegate(t, []string{upstream}, "127.0.0.1", "IDEMPOTENCY_KEYS=keys-* content enforce", "IDEMPOTENCY_WINDOW=10m")
	return r
}

// giveUpOn sends a request through Oncegate, and closes the connection before the answer. Once the
// batch is stored, f runs; then Oncegate gets the answer.
func (r *fieldsRig) giveUpOn(t *testing.T, req *kmsg.ProduceRequest, f func()) {
	t.Helper()
	release, topic := make(chan struct{}), req.Topics[0].Topic
	defer close(release)
	open, end := r.Metric(t, "oncegate_open_batches"), endOffset(t, r.cluster, topic)
	r.hold <- release
	c := dialRaw(t, r.Bootstrap())
	if _, err := c.Send(req); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "it is stored", func() bool { return endOffset(t, r.cluster, topic) > end })
	c.Close()
	wait.Until(t, "its copy is open", func() bool { return r.Metric(t, "oncegate_open_batches") > open })
	f()
}

// wordsTo returns a request with a record for each word: "key=value", or a value without a key. A
// word that ends in "!" has a timestamp in the far future.
func wordsTo(topic string, version int16, words string) *kmsg.ProduceRequest {
	var records []kmsg.Record
	for word := range strings.FieldsSeq(words) {
		r := kmsg.Record{Value: []byte(word)}
		if key, _, ok := strings.Cut(word, "="); ok {
			r.Key = []byte(key)
		}
		if strings.HasSuffix(word, "!") {
			r.TimestampDelta64 = 1 << 36
		}
		records = append(records, r)
	}
	header := batches.Plain()
	header.FirstTimestamp, header.MaxTimestamp = fieldsTime, fieldsTime
	return &kmsg.ProduceRequest{Version: version, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batches.Of(header, records...)}}},
	}}
}

var fieldsTime = time.Now().Add(-time.Minute).UnixMilli()

func answerAt(t *testing.T, addr string, req *kmsg.ProduceRequest) *kmsg.ProduceResponse {
	t.Helper()
	resp, err := dialRaw(t, addr).Ask(req)
	if err != nil {
		t.Fatal(err)
	}
	return resp.(*kmsg.ProduceResponse)
}

// Answers that Oncegate makes or changes say what Kafka's say.
func TestAnswersAreKafkas_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	r := newFieldsRig(t)
	c, direct := r.cluster, r.cluster.Bootstrap()[0]
	same := func(t *testing.T, req *kmsg.ProduceRequest) {
		t.Helper()
		// The message for a timestamp has the broker's time in it.
		text := func(addr string) string {
			return brokersRange.ReplaceAllString(fmt.Sprintf("%q", answerAt(t, addr, req).AppendTo(nil)), "")
		}
		if got, want := text(r.Bootstrap()), text(direct); got != want {
			t.Errorf("version %d:\n got %s\nwant %s", req.Version, got, want)
		}
	}
	for _, kind := range []string{"stamps", "keys"} {
		// The records are stored, and their client may send them again.
		store := func(t *testing.T, req *kmsg.ProduceRequest) {
			if kind == "stamps" {
				r.giveUpOn(t, req, func() {})
				return
			}
			wait.Until(t, "it is stored", func() bool { return raw.AnswerOf(answerAt(t, r.Bootstrap(), req)).Code == 0 })
		}
		t.Run(kind+" blamed", func(t *testing.T) {
			topic := kind + "-blamed"
			c.CreateTopic(t, topic, 1, map[string]string{"cleanup.policy": "compact"})
			store(t, wordsTo(topic, 9, "a=1 c=1"))
			for version := int16(3); version <= 13; version++ {
				for _, words := range []string{"a=1 b=1 c=1 keyless e=1 keyless2", "a=1 b=1 c=1 d=1!"} {
					req := wordsTo(topic, version, words)
					req.Topics[0].TopicID = topicID(t, c, topic)
					same(t, req)
				}
			}
		})
		for _, clock := range []string{"CreateTime", "LogAppendTime"} {
			t.Run(kind+" "+clock, func(t *testing.T) {
				topic := kind + "-" + clock
				c.CreateTopic(t, topic, 1, map[string]string{"message.timestamp.type": clock})
				answerAt(t, direct, wordsTo(topic, 9, "x y z"))
				var purge kadm.Offsets
				purge.AddOffset(topic, 0, 2, -1)
				if _, err := c.Admin().DeleteRecords(t.Context(), purge); err != nil {
					t.Fatal(err)
				}
				before := time.Now().UnixMilli()
				store(t, wordsTo(topic, 9, "a b c"))
				after := time.Now().UnixMilli()
				for i, words := range []string{"a", "b", "c d"} {
					got := answerAt(t, r.Bootstrap(), wordsTo(topic, 9, words)).Topics[0].Partitions[0]
					right := got.LogAppendTime == -1
					if clock == "LogAppendTime" {
						right = got.LogAppendTime >= before && (got.LogAppendTime <= after || words == "c d")
					}
					if got.ErrorCode != 0 || got.BaseOffset != int64(3+i) || got.LogStartOffset != 2 || !right {
						t.Errorf("%s: got %+v; it was appended between %d and %d", words, got, before, after)
					}
				}
			})
		}
	}
	t.Run("refilled slot", func(t *testing.T) {
		c.CreateTopic(t, "refilled", 1, nil)
		req := wordsTo("refilled", 9, "a")
		r.giveUpOn(t, req, func() {
			if got := answerAt(t, r.Bootstrap(), req).Topics[0].Partitions[0]; got.ErrorCode != 0 || got.BaseOffset != 0 || got.LogAppendTime != -1 {
				t.Errorf("got %+v", got)
			}
		})
	})
	t.Run("last value", func(t *testing.T) {
		c.CreateTopic(t, "values", 1, map[string]string{"cleanup.policy": "compact"})
		r.giveUpOn(t, wordsTo("values", 9, "j=on k=on"), func() {})
		answerAt(t, direct, wordsTo("values", 9, "k=off"))
		for words, want := range map[string]int64{"j=on": 0, "k=on": 3} {
			if got := raw.AnswerOf(answerAt(t, r.Bootstrap(), wordsTo("values", 9, words))); got.Code != 0 || got.Offset != want {
				t.Errorf("%s: got %+v, want offset %d", words, got, want)
			}
		}
	})
	t.Run("names", func(t *testing.T) {
		for _, name := range []string{"é€", "a\xffb", "\xff\xfe", "a\xe2\x82b", "\xe2\x82", "\xc0\x80", "\xe0\x80\x80", "\xed\xa0\x80", "\xf0\x9f\x98a", "\xf4\x90\x80\x80"} {
			same(t, wordsTo(name, 7, "a"))
			same(t, wordsTo(name, 12, "a"))
		}
	})
}

var brokersRange = regexp.MustCompile(`within \[-?\d+, \d+\]`)
