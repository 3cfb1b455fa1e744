package relay_test

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Before a session's first batch, Oncegate asks the broker a question of its own, and reads nothing
// from the client meanwhile. The answer never comes, and the client gives up. The session must end.
func TestClientLeavesDuringAQuestion(t *testing.T) {
	t.Parallel()
	for _, stamp := range []bool{true, false} {
		t.Run(fmt.Sprint("STAMP=", stamp), func(t *testing.T) {
			t.Parallel()
			broker, asked := NewBroker(t), make(chan struct{}, 1)
			addr := ListenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
				go io.Copy(client, server)
				for request, err := ReadFrame(client); err == nil; request, err = ReadFrame(client) {
					h, _ := wire.ParseRequestHeader(request)
					if h.CorrelationID >= wire.FirstOwnCorrelationID && string(h.ClientID) == "test" {
						asked <- struct{}{}
						io.Copy(io.Discard, client)
						return
					}
					WriteFrame(server, request)
				}
			})
			r := NewRigBefore(t, broker, []string{addr}, func(c *proxy.Config) { c.Stamp, c.GiveUp = stamp, time.Millisecond })
			r.BrokerAddr = r.Addr().String()
			c := r.Dial(t)
			c.Send(ProduceRequest(9, -1, Batch{PID: 7, Values: "a"}))
			<-asked
			c.Conn.Close()
			r.AwaitSessions(t, 0)
		})
	}
}
