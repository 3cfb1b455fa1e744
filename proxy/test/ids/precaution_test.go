package ids_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// rerunJob returns the last value of a record key after a job's second run. Its first run has stored only the value 2.
func rerunJob(t *testing.T, r *Rig, key string) string {
	t.Helper()
	older, newer := fmt.Sprintf("%s=1#a%[1]s", key), fmt.Sprintf("%s=2#b%[1]s", key)
	write(t, r, newer)
	write(t, r, older, newer)
	values := r.Dial(t).Values()
	return values[len(values)-1:]
}

func TestPrecautionHoldsOnANewTopic(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		Expect(t, "the last value", rerunJob(t, newTopicRig(t, "compact", store), "k"), "2")
	})
}

func TestTopicBecomesCompacted(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(ByHeader, NotFilling)
		Expect(t, "the last value before", rerunJob(t, r, "j"), "1")
		r.Broker.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
			policy := []kmsg.DescribeConfigsResponseResourceConfig{{Name: "cleanup.policy", Value: new("compact,delete")}}
			resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceName: Topic, Configs: policy}}
			return resp, nil, true
		})
		time.Sleep(31 * time.Second)
		Expect(t, "the last value afterwards", rerunJob(t, r, "k"), "2")
	})
}

// Only a denial gives errors, and only where the rule needs the answer and the client can retry.
func TestWritesWithoutDescribeConfigs(t *testing.T) {
	t.Parallel()
	denied := kerr.TopicAuthorizationFailed
	for name, c := range map[string]struct {
		refusal *kerr.Error
		rule    func(*idtable.Rule)
		fails   bool
	}{
		"three words":           {denied, func(*idtable.Rule) {}, true},
		"content":               {denied, func(r *idtable.Rule) { r.By = records.ByContent }, true},
		"compacted=enforce":     {denied, func(r *idtable.Rule) { r.By, r.OnCompacted = records.ByContent, true }, false},
		"precaution=on":         {denied, func(r *idtable.Rule) { r.Precaution = idtable.PrecautionOn }, false},
		"precaution=off":        {denied, func(r *idtable.Rule) { r.Precaution = idtable.PrecautionOff }, false},
		"observe":               {denied, func(r *idtable.Rule) { r.Observe = true }, false},
		"a service never tells": {kerr.InvalidRequest, func(*idtable.Rule) {}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := NewRig(t, ByHeader, func(cfg *proxy.Config) { c.rule(&cfg.IDs.Rules[0]) })
			allow := refuseSettings(r, c.refusal)
			client := r.Dial(t)
			if c.fails {
				for range 2 {
					Expect(t, "a retriable error", kerr.IsRetriable(kerr.ErrorForCode(client.Produce(rows("k=1#a"))[0].Code)), true)
				}
				r.SaidOnce(t, "needs DESCRIBE_CONFIGS", "give it that right")
				Expect(t, "values meanwhile", r.Values(t), "")
				allow()
			}
			Expect(t, "the write", client.Produce(rows("k=1#a"))[0].Code, 0)
			Expect(t, "values", r.Values(t), "1")
		})
	}
}

// An error would lose the message.
func TestWritesWithoutAcksNeedNoDescribeConfigs(t *testing.T) {
	t.Parallel()
	r := NewRig(t, ByHeader)
	refuseSettings(r, kerr.TopicAuthorizationFailed)
	c, req := r.Dial(t), rows("k=1#a")
	req.Acks = 0
	c.Send(req)
	Eventually(t, "it is stored", func() bool { return r.Direct(t).End(0) == 1 })
}

// Without the right, Oncegate would not notice that the topic becomes compacted.
func TestDescribeConfigsIsTakenAway(t *testing.T) {
	t.Parallel()
	InBubble(t, func(t *testing.T, b *Bubble) {
		r := b.NewRig(ByHeader)
		write(t, r, "k=1#a")
		allow := refuseSettings(r, kerr.TopicAuthorizationFailed)
		time.Sleep(31 * time.Second)
		Expect(t, "without the right", r.Dial(t).Produce(rows("k=2#b"))[0].Code, kerr.RequestTimedOut.Code)
		allow()
		write(t, r, "k=2#b")
	})
}
