package proxy

import (
	"io"
	"net"
	"strconv"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/wire"
)

// All addresses now lead to another cluster, such as a standby, and the brokers close
// Oncegate's own idle connections. Clients that are still connected to the previous cluster
// must not get producer ids of the next one. In their cluster these ids belong to other
// producers, and their batches would be taken for those of the others.
func TestProducerIDsOfTheNextCluster(t *testing.T) {
	t.Parallel()
	ours, other := clusterAt(t, freePort(t), "ours"), clusterAt(t, freePort(t), "other")
	var mu sync.Mutex
	target, own := ours, []net.Conn(nil)
	addr := listenBefore(t, ours.ListenAddrs()[0], func(client, server net.Conn) {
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
			return metadataAt(id, addr, req), nil, true
		})
	}
	other.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		other.KeepControl()
		resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		resp.ProducerID = 7
		return resp, nil, true
	})
	r := newRigBefore(t, ours, []string{addr})
	r.addr = r.Addr().String()
	direct, there := (&rig{broker: ours}).direct(t), (&rig{broker: other}).direct(t)
	expect(t, "another producer", direct.produce(produceRequest(9, -1, testBatch{pid: 7, count: 1})), []answerOf{{0, 0, 0}})

	mu.Lock()
	idle := own
	mu.Unlock()
	var clients []*testClient
	for range 3 {
		c := r.dial(t)
		c.ask(kmsg.NewPtrApiVersionsRequest())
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
		req := produceRequest(9, 1, plain(0, string(rune('a'+i)), 1))
		if c.sendQuietly(req) != nil {
			continue
		}
		answer, err := readFrame(c.conn)
		if err != nil {
			continue // the client connects again
		}
		resp, err := wire.DecodeResponse(req.Key(), req.Version, answer)
		if err != nil {
			t.Fatal(err)
		}
		if answersOf(resp)[0].code == wire.None {
			successes++
		}
	}
	if got := direct.end(0) + there.end(0); got < successes {
		t.Errorf("%d batches were answered with success, but only %d are stored", successes, got)
	}
}

// metadataAt returns the metadata of a cluster with one broker, at addr, and no topic.
func metadataAt(id, addr string, req kmsg.Request) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	host, port, _ := net.SplitHostPort(addr)
	n, _ := strconv.Atoi(port)
	broker := kmsg.NewMetadataResponseBroker()
	broker.Host, broker.Port = host, int32(n)
	resp.ClusterID, resp.Brokers = &id, []kmsg.MetadataResponseBroker{broker}
	return resp
}
