package kafkalog

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ClientConn reads and writes logs over a client's connection, and so with that client's rights. It
// reaches only one broker: see IsElsewhere. It is for one goroutine.
type ClientConn struct {
	// One of these two is set. Only with a Merger can several requests be in flight.
	Ask    Ask
	Merger *Merger
	// Refusal may be nil, if the readers ask for no log's end.
	Refusal *EndRefusal

	versions Versions
}

// Reader returns a reader of a partition's log.
func (c *ClientConn) Reader(topic string, index int32) *Reader {
	return &Reader{Ask: c.askInTime, Topic: topic, Index: index, Versions: c.versions, onlyBroker: true, merger: c.Merger, refusal: c.Refusal}
}

// Log returns a partition's log.
func (c *ClientConn) Log(topic string, index int32) Log {
	return Log{route: clientRoute{c, topic, index}}
}

type clientRoute struct {
	conn  *ClientConn
	topic string
	index int32
}

// WithExpectedLeader changes nothing, since the route reaches only one broker.
func (to clientRoute) WithExpectedLeader(int32) Route { return to }

func (to clientRoute) Run(_ context.Context, f func(*Reader) error) error {
	r := to.conn.Reader(to.topic, to.index)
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
	if c.Merger != nil {
		return c.Merger.Post(req)()
	}
	return c.Ask(ctx, req)
}
