package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
)

// keepInSync makes the cluster report n in-sync replicas for the last partition of "orders".
func keepInSync(t *testing.T, k *kfake.Cluster, n int) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(k.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.IncludeTopicAuthorizedOperations = true
	all, err := req.RequestWith(t.Context(), client)
	if err != nil {
		t.Fatal(err)
	}
	for _, topic := range all.Topics {
		if *topic.Topic == "orders" {
			last := &topic.Partitions[len(topic.Partitions)-1]
			last.ISR = last.Replicas[:n]
		}
	}
	k.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		resp := *all
		resp.Version = req.GetVersion()
		return &resp, nil, req.(*kmsg.MetadataRequest).Topics == nil
	})
}

// Oncegate turns acks=1 into acks=all. So the check warns of topics where acks=all fails now.
func TestCheckWarnsOfTooFewReplicas(t *testing.T) {
	t.Parallel()
	const rule = "IDEMPOTENCY_KEYS=orders header:id enforce"
	for name, c := range map[string]struct {
		minimum  string // min.insync.replicas; each partition has three replicas
		inSync   int
		oldKafka bool
		settings []string
		topics   string // empty if there is no warning
		remedy   string
	}{
		"enough":                      {minimum: "2", inSync: 2},
		"too few":                     {minimum: "2", inSync: 1, settings: []string{"RAISE_ACKS=on"}, topics: "orders", remedy: "set RAISE_ACKS=auto"},
		"acks are lowered again":      {minimum: "2", inSync: 1},
		"acks are not raised":         {minimum: "2", inSync: 1, settings: []string{"RAISE_ACKS=off"}},
		"no producer id is added":     {minimum: "2", inSync: 1, settings: []string{"STAMP=off"}},
		"a rule always raises them":   {minimum: "2", inSync: 1, settings: []string{"RAISE_ACKS=off", rule}, topics: "orders", remedy: "enforced rule"},
		"all replicas are enough":     {minimum: "4", inSync: 3},
		"Kafka 3.6 wants the minimum": {minimum: "4", inSync: 3, oldKafka: true, settings: []string{"RAISE_ACKS=on"}, topics: "orders, payments", remedy: "set RAISE_ACKS=auto"},
	} {
		t.Run(name, func(t *testing.T) {
			opts := []kfake.Opt{kfake.BrokerConfigs(map[string]string{"min.insync.replicas": c.minimum})}
			if c.oldKafka {
				opts = append(opts, kfake.MaxVersions(kversion.V3_6_0()))
			}
			k, _ := clitest.Cluster(t, opts...)
			keepInSync(t, k, c.inSync)
			clitest.SetWithPorts(t, c.settings...)
			r := checkJSON(t)
			var topics, remedy string
			for _, w := range r.Warnings {
				if rest, found := strings.CutPrefix(w.Text, "too few replicas are in sync for "); found {
					names, _, _ := strings.Cut(rest, ":")
					topics += names
					remedy += w.Do
				}
			}
			if !r.Ready || topics != c.topics || !strings.Contains(remedy, c.remedy) {
				t.Errorf("want a ready cluster, and a warning about %q with %q; got\n%v", c.topics, c.remedy, &r)
			}
		})
	}
}
