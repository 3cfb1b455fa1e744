package proxy

import (
	"bytes"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/ownids"
	"github.com/oncegate/oncegate/test/fake"
	"github.com/oncegate/oncegate/test/tap"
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
		"only the last was stored":             {rounds: []string{"a? b!", "a b"}, direct: "bab", through: "bab"},
		"the old value comes last":             {rounds: []string{"a! b!", "b a"}, direct: "abba", through: "aba"},
		"only the last was stored, old broker": {rounds: []string{"a? b!", "a b"}, direct: "bab", through: "bab", old: true},
		"old broker that can't be read":        {rounds: []string{"a?", "ab"}, direct: "ab", through: "ab", old: true, unreadable: true},
	} {
		t.Run(name, func(t *testing.T) {
			expect(t, "without Oncegate", s.play(t, false), s.direct)
			expect(t, "with Oncegate", s.play(t, true), s.through)
		})
	}
}

// play returns the values in the log.
func (s story) play(t *testing.T, through bool) string {
	versions := kversion.V4_0_0()
	if s.old {
		versions.SetMaxKeyVersion(int16(kmsg.Metadata), ask.WithTopicIDs-1)
	}
	broker := fake.Start(t, kfake.SeedTopics(1, testTopic), kfake.MaxVersions(versions))
	var failing, unreadable atomic.Bool
	unreadable.Store(s.unreadable)
	broker.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: testTopic, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: wire.TopicAuthorizationFailed}}}}
		return resp, nil, unreadable.Load()
	})
	stores := make(chan bool, ownids.Most)
	defer close(stores)
	addr := listenBefore(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		if x.Key != kmsg.Produce || !failing.Load() {
			x.Pass()
			return
		}
		if <-stores {
			x.Forward()
		}
		header := append(bytes.Clone(x.Request[4:8]), 0) // the correlation id, and no tags
		x.Answer(refusal(produceValues("x"), wire.NotLeaderOrFollower).AppendTo(header))
	}))
	r := &rig{broker: broker, addr: addr}
	if through {
		r = newRigBefore(t, broker, []string{addr}, func(c *Config) { c.GiveUp = time.Minute })
		r.addr = r.Addr().String()
	}
	c := r.dial(t)
	for _, round := range s.rounds {
		batches, code := strings.Fields(round), int16(wire.None)
		failing.Store(strings.ContainsAny(round, "!?"))
		first := c.sendTogether(batches)
		if failing.Load() {
			eventually(t, "all are in flight", func() bool { return !through || r.Stats().Stamped.Load() == uint64(c.next) })
			for _, b := range batches {
				stores <- strings.HasSuffix(b, "!")
			}
			code = wire.NotLeaderOrFollower
		}
		for i, b := range batches {
			expect(t, b, answersOf(c.receive(produceValues(b), first+int32(i)))[0].code, code)
		}
	}
	unreadable.Store(false)
	return r.direct(t).values()
}

// sendTogether sends a request for each batch, all in one write. It returns the first
// correlation id.
func (c *testClient) sendTogether(batches []string) (first int32) {
	var all bytes.Buffer
	first = c.next + 1
	for _, b := range batches {
		c.next++
		writeFrame(&all, wire.AppendRequest(nil, c.next, c.name, produceValues(strings.TrimRight(b, "!?"))))
	}
	if _, err := all.WriteTo(c.conn); err != nil {
		c.t.Fatal(err)
	}
	return first
}

// produceValues returns a request that writes each letter as a value of one key.
func produceValues(letters string) *kmsg.ProduceRequest {
	b := plain(0, letters, 7)
	b.keyed = true
	return produceRequest(9, 1, b)
}

// values returns the values in partition 0, joined.
func (c *testClient) values() (all string) {
	req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, part.PartitionMaxBytes = 11, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: testTopic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	got, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &c.ask(req).(*kmsg.FetchResponse).Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	for _, r := range got.Records {
		all += string(r.Value)
	}
	return all
}
