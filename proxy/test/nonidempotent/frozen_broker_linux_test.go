package nonidempotent_test

import (
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// A script sends a request that is larger than the broker's socket, and exits. The broker stands still for longer than GiveUp.
func TestAScriptExitsWhileTheBrokerIsFrozen(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"control", "producer id", "mark"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			broker := NewBroker(t)
			if name == "mark" {
				compacted(t, broker)
			}
			var frozen sync.RWMutex
			addr := tap.Before(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
				client.(*net.TCPConn).SetReadBuffer(100 << 10) // as Kafka does
				go io.Copy(client, server)
				io.Copy(unlessFrozen{&frozen, server}, client)
				<-t.Context().Done() // the embedded broker drops the requests of a closed connection
			})
			r := NewRigThrough(t, broker, addr, func(c *proxy.Config) { c.GiveUp = 2 * overdue })
			if name == "control" {
				r.BrokerAddr = addr
			}
			script := r.Dial(t)
			Expect(t, "the first message", script.Produce(keyed(-1, "w")), []Answer{{0, 0, 0}})

			const records = 50_000
			frozen.Lock()
			script.Send(keyed(-1, strings.Repeat("a", records)))
			script.Conn.Close()
			r.AwaitSessions(t, 0)
			frozen.Unlock()
			direct := r.Direct(t)
			Eventually(t, "the request is stored", func() bool { return direct.End(0) == 1+records })
		})
	}
}

type unlessFrozen struct {
	frozen *sync.RWMutex
	to     io.Writer
}

func (w unlessFrozen) Write(b []byte) (int, error) {
	w.frozen.RLock()
	defer w.frozen.RUnlock()
	return w.to.Write(b)
}
