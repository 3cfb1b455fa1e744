package kafkalog

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AnyBroker answers the requests that need no leader. It is an *upstream.Cluster in the product.
type AnyBroker interface {
	Ask(req kmsg.Request, another bool) (kmsg.Response, error)
}

// AskAny calls b.Ask, but returns as soon as ctx ends. The request then ends by its own time limit, or with the cluster.
func AskAny(ctx context.Context, b AnyBroker, req kmsg.Request, another bool) (kmsg.Response, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	var resp kmsg.Response
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		resp, err = b.Ask(req, another)
	}()
	select {
	case <-done:
		return resp, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
