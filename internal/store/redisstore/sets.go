package redisstore

import (
	"context"
	"sync"

	"github.com/redis/go-redis/v9"
)

// setList holds the SET commands of one pipeline, and reuses their memory. Otherwise the two commands for
// each id would cause most of the garbage.
type setList struct {
	all  []*command
	used int
}

type command struct {
	redis.StatusCmd
	name string // a pointer to it becomes an argument without an allocation
	args [7]any
}

// maxReleased is the largest number of commands whose memory is reused.
const maxReleased = 1 << 14

var released = sync.Pool{New: func() any { return new(setList) }}

func newSetList() *setList { return released.Get().(*setList) }

// set adds a command. It is valid until release is called.
func (c *setList) set(name string, args ...any) *redis.StatusCmd {
	if c.used == len(c.all) {
		c.all = append(c.all, new(command))
	}
	one := c.all[c.used]
	c.used++
	one.name = name
	// Only the pipeline's context counts. A caller's would keep its batches alive for as long as the pool has this command.
	one.StatusCmd = *redis.NewStatusCmd(context.Background(), append(append(one.args[:0], "set", &one.name), args...)...)
	return &one.StatusCmd
}

// release lets another pipeline reuse the memory. The pipeline must have ended.
func (c *setList) release() {
	if len(c.all) <= maxReleased {
		c.used = 0
		released.Put(c)
	}
}
