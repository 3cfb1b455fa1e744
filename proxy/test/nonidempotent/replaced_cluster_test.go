package nonidempotent_test

import (
	"io"
	"net"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// All addresses now lead to another cluster, such as a standby, and the brokers close
// Oncegate's own idle connections. Clients that are still connected to the previous cluster
// must not get producer ids of the next one. In their cluster these ids belong to other
// producers, and their batches would be taken for those of the others.
func TestProducerIDsOfTheNextCluster(t *testing.T) {
	t.Parallel()
	ours, other := ClusterAt(t, FreePort(t), "ours"), ClusterAt(t, FreePort(t), "other")
	var mu sync.Mutex
	target, own := ours, []net.Conn(nil)
	addr := ListenBefore(t, ours.ListenAddrs()[0], func(client, server net.Conn) {
		mu.Lock()
		to := target
		own = append(own, client)
		mu.Unlock()
		if to != ours {
			var err error
			if server, err = net.Dial("tcp", to.ListenAddrs()[0]); err != nil {
				return
			}
			defer server.Close()
		}
		go func() { io.Copy(server, client); server.Close() }()
		io.Copy(client, server)
		client.Close()
	})
	for id, k := range map[string]*kfake.Cluster{"ours": ours, "other": other} {
		k.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
			k.KeepControl()
			return MetadataAt(id, addr, req), nil, true
		})
	}
	other.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		other.KeepControl()
		resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		resp.ProducerID = 7
		return resp, nil, true
	})
	r := NewRigBefore(t, ours, []string{addr})
	r.BrokerAddr = r.Addr().String()
	direct, there := (&Rig{Broker: ours}).Direct(t), (&Rig{Broker: other}).Direct(t)
	Expect(t, "another producer", direct.Produce(ProduceRequest(9, -1, Batch{PID: 7, Count: 1})), []Answer{{0, 0, 0}})

	mu.Lock()
	idle := own
	mu.Unlock()
	var clients []*Client
	for range 3 {
		c := r.Dial(t)
		c.Ask(kmsg.NewPtrApiVersionsRequest())
		clients = append(clients, c)
	}
	mu.Lock()
	target = other
	mu.Unlock()
	for _, conn := range idle {
		conn.Close()
	}
	successes := int64(1)
	for i, c := range clients {
		req := ProduceRequest(9, 1, Plain(0, string(rune('a'+i)), 1))
		if c.SendQuietly(req) != nil {
			continue
		}
		answer, err := ReadFrame(c.Conn)
		if err != nil {
			continue // the client connects again
		}
		resp, err := wire.DecodeResponse(req.Key(), req.Version, answer)
		if err != nil {
			t.Fatal(err)
		}
		if AnswersOf(resp)[0].Code == wire.None {
			successes++
		}
	}
	if got := direct.End(0) + there.End(0); got < successes {
		t.Errorf("%d batches were answered with success, but only %d are stored", successes, got)
	}
}
