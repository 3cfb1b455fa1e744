package redisstore

import (
	"context"
	"time"
)

// ReserveIdleCheck sets "oncegate:looked:TOPIC:IDENTITY:WINDOW", unless that is there. Earlier releases ignore it. It is apart from the
// reader's entry, so that it never delays a process which knows that the topic is no longer idle.
func (x *index) ReserveIdleCheck(ctx context.Context, d time.Duration) (bool, error) {
	was, err := x.execAll(ctx, x.client(), [][]any{{"set", prefix + "looked:" + x.name, x.process, "PX", d.Milliseconds(), "NX", "GET"}})
	return err == nil && was[0] == "", err
}
