package proxy

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/wire"
)

// Before a session's first batch, Oncegate asks the broker a question of its own, and reads nothing
// from the client meanwhile. The answer never comes, and the client gives up. The session must end.
func TestClientLeavesDuringAQuestion(t *testing.T) {
	t.Parallel()
	for _, stamp := range []bool{true, false} {
		t.Run(fmt.Sprint("STAMP=", stamp), func(t *testing.T) {
			t.Parallel()
			broker, asked := newBroker(t), make(chan struct{}, 1)
			addr := listenBefore(t, broker.ListenAddrs()[0], func(client, server net.Conn) {
				go io.Copy(client, server)
				for request, err := readFrame(client); err == nil; request, err = readFrame(client) {
					h, _ := wire.ParseRequestHeader(request)
					if h.CorrelationID == wire.OwnCorrelationID && string(h.ClientID) == "test" {
						asked <- struct{}{}
						io.Copy(io.Discard, client)
						return
					}
					writeFrame(server, request)
				}
			})
			r := newRigBefore(t, broker, []string{addr}, func(c *Config) { c.Stamp, c.GiveUp = stamp, time.Millisecond })
			r.addr = r.Addr().String()
			c := r.dial(t)
			c.send(produceRequest(9, -1, testBatch{pid: 7, values: "a"}))
			<-asked
			c.conn.Close()
			r.awaitSessions(t, 0)
		})
	}
}
