package hosted

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
	"github.com/oncegate/oncegate/upstream"
)

// onlyNew offers none of the versions with which Oncegate builds its requests.
var onlyNew = tap.Ranges{
	kmsg.Produce: {11, 12}, kmsg.Fetch: {12, 15}, kmsg.ListOffsets: {9, 9}, kmsg.Metadata: {12, 12},
	kmsg.InitProducerID: {3, 4}, kmsg.DescribeConfigs: {4, 4},
}

// choosy is a rig with two brokers that end a connection at a version that they don't offer. Broker 0 leads.
type choosy struct {
	*proxytest.Rig
	losesAnswer atomic.Bool
	refused     atomic.Int32
}

func newChoosy(t *testing.T, by upstream.Idempotence, offers [2]tap.Ranges, change func(*proxy.Config)) *choosy {
	r, broker := new(choosy), proxytest.NewBroker(t, kfake.NumBrokers(2))
	broker.MoveTopicPartition(proxytest.Topic, 0, 0)
	fronts := make(map[string]string)
	for node, addr := range broker.ListenAddrs() {
		fronts[addr] = tap.Before(t, addr, tap.EachRequest(func(x *tap.Exchange) {
			if x.Key == kmsg.Produce && r.losesAnswer.Swap(false) {
				x.Forward()
				x.Cut()
			} else if !x.PassOffering(offers[node]) {
				t.Logf("broker %d refuses %s", node, x.Key.Name())
				r.refused.Add(1)
			}
		}))
	}
	network := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", fronts[addr])
	}
	up := upstream.Config{Brokers: broker.ListenAddrs()[:1], Network: network, Idempotence: by}
	r.Rig = proxytest.StartRig(t, up, broker, change, func(c *proxy.Config) { c.BrokerCount = 2 })
	r.Network = nil
	return r
}

func TestBrokersWithoutOldVersions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		by      upstream.Idempotence
		first   tap.Ranges
		version int16
		change  func(*proxy.Config)
		guesses int32 // connections that may end before Oncegate knows the second broker
	}{
		"no rule":        {upstream.AskBrokers, onlyNew, 11, proxytest.Patient, 0},
		"a rule":         {upstream.AskBrokers, onlyNew, 11, proxytest.ByHeader, 0},
		"no idempotence": {upstream.ByOncegate, onlyNew, 11, proxytest.Patient, 0},
		"half upgraded":  {upstream.AskBrokers, nil, 7, proxytest.ByHeader, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newChoosy(t, c.by, [2]tap.Ranges{c.first, onlyNew}, c.change)
			client := r.Dial(t)
			send := func(letter string, offset int64) {
				got := client.Produce(proxytest.ProduceRequest(c.version, -1, proxytest.Lettered(0, letter)))
				proxytest.Expect(t, letter, got, []proxytest.Answer{{Offset: offset}})
			}
			send("a", 0)
			r.losesAnswer.Store(true)
			send("b", 1)
			r.Broker.MoveTopicPartition(proxytest.Topic, 0, 1)
			send("c", 2)
			if _, err := r.Relay.Cluster.Ask(upstream.AboutSettings([]string{proxytest.Topic}, "cleanup.policy"), false); err != nil {
				t.Error(err)
			}
			if n := r.refused.Load(); n > c.guesses {
				t.Errorf("%d requests had a version that is not offered", n)
			}
		})
	}
}

func TestLogNamesARequestWithoutACommonVersion(t *testing.T) {
	t.Parallel()
	byID := tap.Ranges{kmsg.Fetch: {13, 15}}
	r := newChoosy(t, upstream.AskBrokers, [2]tap.Ranges{byID, byID}, proxytest.Patient)
	naming := r.Logs.Filter(func(e observer.LoggedEntry) bool {
		return strings.Contains(fmt.Sprint(e.ContextMap()), "Fetch in versions 13 to 15")
	})
	proxytest.Expect(t, "messages", naming.Len(), 1)
}
