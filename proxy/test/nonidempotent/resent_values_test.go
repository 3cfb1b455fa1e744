package nonidempotent_test

import (
	"bytes"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/step/ask"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// story is what a client writes for one key, and what the log then holds.
type story struct {
	// Each round has batches that are in flight together. A batch is a word, with a value for
	// each letter. The broker stores "ab!" and answers with an error. It answers "ab?" with the
	// same error, and doesn't store it.
	rounds          []string
	direct, through string // the log without and with Oncegate
	old             bool   // the broker has no topic ids
	unreadable      bool   // Oncegate may not read the topic
}

// A client gets errors for values of one key, and sends them again.
func TestValuesAreSentAgain(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]story{
		"none was stored, and they are joined": {rounds: []string{"a?", "b?", "ab"}, direct: "ab", through: "ab"},
		"equal values behind a new one":        {rounds: []string{"aab!", "zaab"}, direct: "aabzaab", through: "aabzab"},
		"all were stored":                      {rounds: []string{"a! b! c!", "a b c"}, direct: "abcabc", through: "abc"},
		"all were stored, and one is split":    {rounds: []string{"a! bcd!", "a b cd"}, direct: "abcdabcd", through: "abcd"},
		"only the first was stored":            {rounds: []string{"a! b?", "a b"}, direct: "aab", through: "ab"},
		"only the last was stored":             {rounds: []string{"a? b!", "a b"}, direct: "bab", through: "ab"},
		"the old value comes last":             {rounds: []string{"a! b!", "b a"}, direct: "abba", through: "aba"},
		"only the last was stored, old broker": {rounds: []string{"a? b!", "a b"}, direct: "bab", through: "ab", old: true},
		"old broker that can't be read":        {rounds: []string{"a?", "ab"}, direct: "ab", through: "ab", old: true, unreadable: true},
	} {
		t.Run(name, func(t *testing.T) {
			Expect(t, "without Oncegate", s.play(t, false), s.direct)
			Expect(t, "with Oncegate", s.play(t, true), s.through)
		})
	}
}

// play returns the values in the log.
func (s story) play(t *testing.T, through bool) string {
	versions := kversion.V4_0_0()
	if s.old {
		versions.SetMaxKeyVersion(int16(kmsg.Metadata), ask.WithTopicIDs-1)
	}
	broker := fake.Start(t, kfake.SeedTopics(1, Topic), kfake.MaxVersions(versions))
	var failing, unreadable atomic.Bool
	unreadable.Store(s.unreadable)
	broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: Topic, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: wire.TopicAuthorizationFailed}}}}
		return resp, nil, unreadable.Load()
	})
	stores := make(chan bool, dedup.MaxInFlight)
	defer close(stores)
	addr := ListenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key != kmsg.Produce || !failing.Load() {
			x.Pass()
			return
		}
		if <-stores {
			x.Forward()
		}
		header := append(bytes.Clone(x.Request[4:8]), 0) // the correlation id, and no tags
		x.Answer(Refusal(produceValues("x"), InDoubt).AppendTo(header))
	}))
	r := &Rig{Broker: broker, BrokerAddr: addr}
	if through {
		r = NewRigBefore(t, broker, []string{addr}, func(c *proxy.Config) { c.GiveUp = time.Minute })
		r.BrokerAddr = r.Addr().String()
		r.KeepSending()
	}
	c := r.Dial(t)
	c.WarmUp()
	for n, round := range s.rounds {
		batches, code := strings.Fields(round), int16(wire.None)
		failing.Store(strings.ContainsAny(round, "!?"))
		first := sendTogether(c, batches)
		if failing.Load() {
			Eventually(t, "all are in flight", func() bool { return !through || n > 0 || r.Stats().Stamped.Load() == uint64(c.Next) })
			for _, b := range batches {
				stores <- strings.HasSuffix(b, "!")
			}
			code = InDoubt
		}
		for i, b := range batches {
			Expect(t, b, AnswersOf(c.Receive(produceValues(b), first+int32(i)))[0].Code, code)
		}
	}
	unreadable.Store(false)
	return strings.TrimPrefix(r.Direct(t).Values(), "w")
}

// sendTogether sends a request for each batch, all in one write. It returns the first
// correlation id.
func sendTogether(c *Client, batches []string) (first int32) {
	var all bytes.Buffer
	first = c.Next + 1
	for _, b := range batches {
		c.Next++
		WriteFrame(&all, wire.AppendRequest(nil, c.Next, c.Name, produceValues(strings.TrimRight(b, "!?"))))
	}
	if _, err := all.WriteTo(c.Conn); err != nil {
		c.T.Fatal(err)
	}
	return first
}

// produceValues returns a request that writes each letter as a value of one key.
func produceValues(letters string) *kmsg.ProduceRequest {
	b := Plain(0, letters, Recent)
	b.Keyed = true
	return ProduceRequest(9, 1, b)
}
