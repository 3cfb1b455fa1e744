package check

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/ids/match"
	"github.com/oncegate/oncegate/upstream"
)

// orders describes a cluster with the one topic "orders".
type orders struct {
	options   []kfake.Opt
	zeroID    bool
	compacted bool
	denied    []kmsg.ACLOperation
}

func (o orders) check(t *testing.T, rules ...config.Rule) *Report {
	t.Helper()
	k, err := kfake.NewCluster(append(o.options, kfake.NumBrokers(1))...)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	one := kmsg.MetadataResponseTopic{Topic: new("orders"), AuthorizedOperations: 1<<read | 1<<write | 1<<describeConfigs}
	if !o.zeroID {
		one.TopicID[0] = 1
	}
	for _, right := range o.denied {
		one.AuthorizedOperations &^= 1 << right
	}
	k.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		r := req.ResponseKind().(*kmsg.MetadataResponse)
		r.Topics = append(r.Topics, one)
		return r, nil, req.(*kmsg.MetadataRequest).Topics == nil
	})
	k.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		r, told := req.ResponseKind().(*kmsg.DescribeConfigsResponse), kmsg.DescribeConfigsResponseResource{ResourceName: "orders"}
		if one.AuthorizedOperations&(1<<describeConfigs) == 0 {
			told.ErrorCode = kerr.TopicAuthorizationFailed.Code
		} else if o.compacted {
			told.Configs = []kmsg.DescribeConfigsResponseResourceConfig{{Name: policy, Value: new("compact")}}
		}
		r.Resources = append(r.Resources, told)
		return r, nil, true
	})
	r := New()
	r.Kafka(t.Context(), upstream.Config{Brokers: k.ListenAddrs(), DialTimeout: time.Minute, Log: zap.NewNop()}, Plan{Stamp: true, Rules: rules})
	return r
}

func TestReportNamesWhatIsNotProtected(t *testing.T) {
	t.Parallel()
	rule := func(topics, by string, enforce bool) []config.Rule {
		return []config.Rule{{Topics: match.Topics(topics), By: by, Enforce: enforce}}
	}
	onCompacted := rule("orders", "key", true)
	onCompacted[0].OnCompacted = true
	withPrecaution := rule("orders", "header", true)
	withPrecaution[0].Precaution = "off"
	old, untold := []kfake.Opt{kfake.MaxVersions(kversion.V2_7_0())}, []kmsg.ACLOperation{describeConfigs}
	for name, c := range map[string]struct {
		cluster orders
		rules   []config.Rule
		ready   bool
		says    string // "" for no fault
	}{
		"compacted=enforce":         {orders{compacted: true}, onCompacted, true, "can end with an old value"},
		"all is well":               {orders{}, rule("orders", "header", true), true, ""},
		"compacted, header":         {orders{compacted: true}, rule("orders", "header", true), true, "can end with an old value"},
		"compacted, observed":       {orders{compacted: true}, rule("orders", "header", false), true, ""},
		"compacted, may not read":   {orders{compacted: true, denied: []kmsg.ACLOperation{read}}, nil, true, "give it READ on"},
		"old, without rules":        {orders{options: old}, nil, true, ""},
		"old":                       {orders{options: old}, rule("later", "header", true), false, "gives topics no ids use Kafka 2.8"},
		"old, observed":             {orders{options: old}, rule("orders", "header", false), true, "can only observe"},
		"zero ids":                  {orders{zeroID: true}, rule("orders", "header", true), false, "gives topics no ids"},
		"own logins":                {orders{options: []kfake.Opt{kfake.EnableSASL()}}, rule("orders", "header", true), true, "the clients' users need READ"},
		"own logins, old":           {orders{options: append(old, kfake.EnableSASL())}, rule("orders", "header", true), false, "gives topics no ids"},
		"may not write, rule":       {orders{denied: []kmsg.ACLOperation{write}}, rule("orders", "header", true), false, "has no effect there"},
		"may not read, rule":        {orders{denied: []kmsg.ACLOperation{read}}, rule("orders", "header", true), false, "enforce needs this right"},
		"may not read, observed":    {orders{denied: []kmsg.ACLOperation{read}}, rule("orders", "header", false), true, "can't look for ids"},
		"compacted, key":            {orders{compacted: true}, rule("orders", "key", true), false, "Kafka compacts orders, so"},
		"compacted, content":        {orders{compacted: true}, rule("orders", "content", false), true, "Kafka compacts orders, so"},
		"no such topic":             {orders{}, rule("order", "header", true), true, "the rule for order applies to none"},
		"may not ask":               {orders{denied: untold}, nil, true, "give it DESCRIBE_CONFIGS on"},
		"may not ask, key":          {orders{denied: untold}, rule("orders", "key", true), false, "gives producers an error"},
		"may not ask, content":      {orders{denied: untold}, rule("orders", "content", true), false, "gives producers an error"},
		"may not ask, header":       {orders{denied: untold}, rule("orders", "header", true), false, "gives producers an error"},
		"may not ask, observed":     {orders{denied: untold}, rule("orders", "header", false), true, "give it DESCRIBE_CONFIGS on"},
		"may not ask, precaution=":  {orders{denied: untold}, withPrecaution, true, "give it DESCRIBE_CONFIGS on"},
		"may not ask, compacted=":   {orders{denied: untold}, onCompacted, true, "give it DESCRIBE_CONFIGS on"},
		"may not read":              {orders{denied: []kmsg.ACLOperation{read}}, nil, true, "give it READ on"},
		"may neither ask, nor read": {orders{denied: []kmsg.ACLOperation{read, describeConfigs}}, nil, true, "give it DESCRIBE_CONFIGS and READ on"},
	} {
		r := c.cluster.check(t, c.rules...)
		all := append(r.Problems, r.Warnings...)
		faults := slices.DeleteFunc(slices.Clone(all), func(f Fault) bool { return strings.Contains(f.Text, "kafkajs") })
		getsProducerIDs := name == "compacted=enforce" || name == "compacted, header" || name == "compacted, may not read"
		if namesConsumers := len(faults) < len(all); namesConsumers != getsProducerIDs {
			t.Errorf("%s: want a note about consumers if a compacted topic gets producer ids, and only then:\n%s", name, r)
		}
		if r.Ready != c.ready || !strings.Contains(fmt.Sprint(faults), c.says) || c.says == "" && len(faults) > 0 {
			t.Errorf("%s: want %q:\n%s", name, c.says, r)
		}
	}
}

// A pattern may match topics that no client of Oncegate writes to.
func TestRuleThatWorksOnSomeTopics(t *testing.T) {
	t.Parallel()
	for topics, ready := range map[string]bool{"*": true, "orders": true, "orders,state": false, "sta*": false} {
		c := checker{Report: New(), plan: Plan{Rules: []config.Rule{{Topics: match.Topics(topics), By: "content", Enforce: true}}}}
		c.checkEnforcement([]topic{{name: "orders", rights: -1}, {name: "state", rights: -1, settings: map[string]string{policy: "compact"}}})
		if c.Ready != ready {
			t.Errorf("%s:\n%s", topics, c.Report)
		}
	}
}

func TestRebuildNeedsALogin(t *testing.T) {
	t.Parallel()
	k, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL())
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	for _, rebuild := range []bool{false, true} {
		r := New()
		r.Kafka(t.Context(), upstream.Config{Brokers: k.ListenAddrs(), DialTimeout: time.Minute}, Plan{Rules: []config.Rule{{Topics: "orders", By: "header", Enforce: true}}, Rebuild: rebuild})
		if !r.Ready || strings.Contains(fmt.Sprint(r.Warnings), "can't read earlier or lost ids") != rebuild {
			t.Errorf("%s", r)
		}
	}
}

// With LISTEN_SASL_FILE, the logins of clients end at Oncegate.
func TestNobodyLogsInToKafka(t *testing.T) {
	t.Parallel()
	k, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL())
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	r := New()
	if r.Kafka(t.Context(), upstream.Config{Brokers: k.ListenAddrs(), DialTimeout: time.Minute}, Plan{OwnUsers: true}); r.Ready || !strings.Contains(r.String(), "nobody logs in to Kafka") {
		t.Errorf("%s", r)
	}
}
