package kafkalog

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ClientConn reads and writes logs over a client's connection, and so with that client's rights. It
// reaches only one broker: see IsElsewhere. It is for one goroutine.
type ClientConn struct {
	Ask      Ask
	versions Versions
}

// Log returns a partition's log.
func (c *ClientConn) Log(topic string, index int32) Log {
	return Log{clientRoute{c, topic, index}}
}

type clientRoute struct {
	conn  *ClientConn
	topic string
	index int32
}

// Believing changes nothing, since the route reaches only one broker.
func (to clientRoute) Believing(int32) Route { return to }

func (to clientRoute) Run(_ context.Context, f func(*Reader) error) error {
	r := &Reader{Ask: to.conn.askInTime, Topic: to.topic, Index: to.index, Versions: to.conn.versions, onlyBroker: true}
	err := f(r)
	to.conn.versions = r.Versions
	return err
}

// askInTime sends a request, unless ctx has ended. ctx can't cancel a request in flight: that ends with
// its response, or with the connection.
func (c *ClientConn) askInTime(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return c.Ask(ctx, req)
}
