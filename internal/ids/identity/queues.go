package identity

import "fmt"

// Clients can name schemas that don't exist, and each costs a request. So each topic has a queue
// of its own, which can take only some of the requests that run at a time.
const (
	maxRequestsPerTopic = maxRequests / 2
	maxQueued           = 1024 // for each topic
)

var errQueueFull = fmt.Errorf("%w: too many of the topic's schemas wait for a response", ErrRegistry)

// queues holds a queue for each topic that has requests. Registry.mu guards it.
type queues map[string]*queue

type queue struct {
	length int           // running requests included
	turns  chan struct{} // has an element for each running request
}

func newQueue() *queue { return &queue{turns: make(chan struct{}, maxRequestsPerTopic)} }

func (all queues) isFull(topic string) bool {
	q := all[topic]
	return q != nil && q.length >= maxQueued
}

// join adds a request to a topic's queue, and returns that queue.
func (all queues) join(topic string) *queue {
	q := all[topic]
	if q == nil {
		q = newQueue()
		all[topic] = q
	}
	q.length++
	return q
}

// leave removes a request that has ended.
func (all queues) leave(topic string) {
	q := all[topic]
	q.length--
	if q.length == 0 {
		delete(all, topic)
	}
}
