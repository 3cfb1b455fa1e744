package scan

import (
	"context"
	"iter"

	"github.com/oncegate/oncegate/internal/audit"
)

// cursor moves forward through a topic's records.
type cursor struct {
	ctx   context.Context
	next  func() (*audit.Batch, error, bool)
	stop  func()
	ahead []audit.Entry // the rest of the current batch
}

func newCursor(ctx context.Context, t *audit.Topic) *cursor {
	c := &cursor{ctx: ctx}
	c.next, c.stop = iter.Pull2(t.Batches(ctx))
	return c
}

// seek returns the record at a place, or nil if there is none. It is valid until the next call.
func (c *cursor) seek(p audit.Place) (*audit.Entry, error) {
	for {
		for len(c.ahead) > 0 && comparePlaces(c.ahead[0].Place(), p) < 0 {
			c.ahead = c.ahead[1:]
		}
		if len(c.ahead) > 0 {
			break
		}
		b, err, more := c.next()
		if err != nil {
			return nil, err
		}
		if !more {
			return nil, c.ctx.Err()
		}
		c.ahead = b.Entries
	}
	if c.ahead[0].Place() != p {
		return nil, nil
	}
	return &c.ahead[0], nil
}
