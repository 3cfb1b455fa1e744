package auditing

import (
	"fmt"
	"math"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
	"github.com/oncegate/oncegate/internal/audit"
)

// This file decides how much memory an audit takes, before it reads anything. It may run in Oncegate's container, which has a
// memory limit and no temporary directory.

const (
	defaultMemory = 64 << 20
	leastMemory   = 8 << 20 // enough for all checks, if they can sort on disk
	// besideChecks is what a tight container must have for the responses of brokers, and for the program.
	besideChecks = 24 << 20
)

// heapLimit returns the garbage collector's limit, if the checks may use so much.
func heapLimit(memory int64) int64 {
	// This is for broker responses, decompressors and the program itself. With less, the collector would run all the time.
	const overhead = 64 << 20
	limit := memory + memory/4 + overhead
	if container := setup.ToolMemory(); container > 0 {
		return min(limit, container)
	}
	return limit
}

// fitMemory sets the memory of the checks for a topic.
func (f *auditFlags) fitMemory(t *audit.Topic) (err error) {
	o := &f.options
	onlySequences := o.Identity == nil && o.IDHeader == "" && !o.Content
	o.Memory, err = room{
		needed:    o.MemoryFor(t.Total()),
		isAtMost:  t.Compacted() || onlySequences,
		memory:    o.Memory,
		isDefault: o.Memory == defaultMemory,
		container: setup.ToolMemory(),
		noDisk:    o.TryDisk(),
	}.forChecks()
	return err
}

// spareIn returns how much the checks may take of a result of setup.ToolMemory.
func spareIn(container int64) int64 {
	if container == 0 {
		return math.MaxInt64
	}
	return max((container-besideChecks)/5*4, leastMemory) // the rest is for garbage
}

// room is what an audit needs and has, in bytes.
type room struct {
	needed    int64 // to sort all in memory
	isAtMost  bool  // it may need much less, as for a compacted topic
	memory    int64 // --memory
	isDefault bool  // the user has not chosen it
	container int64 // see setup.ToolMemory
	noDisk    error // why nothing can be sorted on disk, or nil
}

// forChecks returns the memory for the checks, or an error if the audit could not finish.
func (r room) forChecks() (int64, error) {
	memory, isLimited := r.memory, r.container > 0
	spare := spareIn(r.container)
	switch {
	case isLimited && r.isDefault && r.noDisk != nil:
		memory = min(max(memory, r.needed), spare)
	case r.isDefault:
		memory = min(memory, spare)
	case min(memory, r.needed) > spare:
		return 0, fmt.Errorf("with this --memory, %w", setup.ErrNoRoom)
	}
	if r.noDisk == nil || r.needed <= memory || r.isAtMost {
		return memory, nil
	}
	mebibytes := (r.needed + 1<<20 - 1) >> 20
	why := fmt.Sprintf("the records need %d MiB, and can't be sorted on disk (%v). Select fewer with --since or --partitions, or set TMPDIR to a writable directory", mebibytes, r.noDisk)
	if r.needed > spare {
		return 0, fmt.Errorf("%s. Otherwise %w", why, setup.ErrNoRoom)
	}
	return 0, fmt.Errorf("%s, or add --memory %dMiB", why, mebibytes)
}
