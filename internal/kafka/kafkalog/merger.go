package kafkalog

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Await waits for the response to a request.
type Await = func() (kmsg.Response, error)

// Merger sends the requests of several tasks over one connection; see package lockstep. They go out together, and
// those of one kind and topic become one request. So many partitions need no more round trips than one.
type Merger struct {
	Send  func(kmsg.Request) Await // sends a request, and does not wait
	Yield func()                   // lets the other tasks post their requests

	unsent []*call
}

// call holds the request of one task, and the response to it.
type call struct {
	req   kmsg.Request
	resp  kmsg.Response
	await func() error // nil until the request is sent
}

// Post queues a request about at most one partition. The queue is sent when a task waits for one of its requests,
// and the other tasks have had their turn. The requests about one partition keep their order.
func (m *Merger) Post(req kmsg.Request) Await {
	c := &call{req: req}
	m.unsent = append(m.unsent, c)
	return func() (kmsg.Response, error) {
		if c.await == nil {
			m.Yield()
		}
		if c.await == nil {
			m.flush()
		}
		if err := c.await(); err != nil {
			return nil, err
		}
		if c.resp == nil { // see split
			return m.Post(req)()
		}
		return c.resp, nil
	}
}

// flush sends the queued requests.
func (m *Merger) flush() {
	for _, group := range groupsOf(m.unsent) {
		response := m.Send(merge(group))
		await := sync.OnceValue(func() error {
			resp, err := response()
			if err == nil {
				split(resp, group)
			}
			return err
		})
		for _, c := range group {
			c.await = await
		}
	}
	m.unsent = nil
}
