package inbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/oncegate/oncegate/internal/ids/fields"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/skipped/inbox/ledger"
)

// maxRecords limits a counter's memory to about 5 MiB for its open conflicts, and 16 MiB for the decided ones. It is well above
// ledger.MaxCount, or a flood of conflicts would take several passes for each count.
const maxRecords = 2 * ledger.MaxCount

// Count is the open conflicts among some letters. Nobody changes one in place.
type Count struct {
	ledger.Tally
	TopicID kafkaid.TopicID `json:"topic_id"`
	Trails  []ledger.Trail  `json:"trails"` // by partition; those of several topics are numbered through
	Former  int             `json:"former"` // how many of these are of topics that get no new letters
	// Groups say in what a sample of them differ from their originals, as far as these could be read.
	Groups fields.Groups `json:"groups"`
}

// Differences returns a sentence about the groups, without its full stop, or "" if there are none.
func (c *Count) Differences() string {
	switch compared := c.Groups.Count(); {
	case compared == 0:
		return ""
	case compared == c.Open:
		return "Of these, " + c.Groups.String()
	default:
		return fmt.Sprintf("Of %d that were compared with their originals, %s", compared, c.Groups)
	}
}

// Number returns how many are open, for a sentence.
func (c *Count) Number() string {
	if c.Open > ledger.MaxCount {
		return "more than 10,000"
	}
	return strconv.Itoa(c.Open)
}

// HasRead reports whether the count covers the letters of a partition before an offset.
func (c *Count) HasRead(partition int32, end int64) bool {
	i := c.Former + int(partition)
	return i < len(c.Trails) && c.Trails[i].End >= end
}

// isOf reports whether the count's places are those of some logs. id is that of their topics.
func (c *Count) isOf(id kafkaid.TopicID, logs []letterLog) bool {
	isSame := id == c.TopicID && len(logs) >= len(c.Trails)
	for i, trail := range c.Trails {
		isSame = isSame && logs[i].end >= trail.End
	}
	return isSame
}

// Counter counts the open conflicts of a rule. It is for one goroutine.
type Counter struct {
	all      *Counters
	group    *group
	resumeAt atomic.Pointer[Count] // see Resume

	// These belong to whichever counter has the group's turn.
	book
	topicID     kafkaid.TopicID
	trails      []ledger.Trail
	next        map[int32]int64 // by partition: the ledger has got all before this offset in its current pass
	differences differences
	bytes       int64 // its part of Counters.bytes
}

// Resume offers an earlier count. If that has read further, the counter begins anew, and leaves out the true repeats that it has read.
func (c *Counter) Resume(earlier Count) { c.resumeAt.Store(&earlier) }

func (c *Counter) begin(earlier Count) {
	c.book = newBook(c.rule, maxRecords)
	c.topicID, c.trails = earlier.TopicID, cloneTrails(earlier.Trails)
	c.next, c.differences = make(map[int32]int64), differences{}
}

// catchUp takes the trails that save a reading: those from Resume, and for a new counter those of any other.
func catchUp(all []*Counter) {
	for _, c := range all {
		if earlier := c.resumeAt.Swap(nil); earlier != nil && c.isBehind(earlier) {
			c.begin(*earlier)
		}
	}
	hasRead := func(c *Counter) bool { return len(c.trails) > 0 }
	if first := slices.IndexFunc(all, hasRead); first >= 0 {
		for _, c := range all {
			if !hasRead(c) {
				c.begin(Count{TopicID: all[first].topicID, Trails: all[first].trails})
			}
		}
	}
}

func (c *Counter) isBehind(other *Count) bool {
	for i, trail := range other.Trails {
		if other.TopicID != c.topicID || i >= len(c.trails) || c.trails[i].End < trail.End {
			return true
		}
	}
	return false
}

func cloneTrails(all []ledger.Trail) []ledger.Trail {
	all = slices.Clone(all)
	for i := range all {
		all[i].Spans = slices.Clone(all[i].Spans)
	}
	return all
}

var errOtherLog = errors.New("the dead-letter topic was created again, or has gone back")

// Count reads what is new, and counts. After an error, the next call goes on from there. A topic that does not exist has none.
func (c *Counter) Count(ctx context.Context) (Count, error) {
	others, err := c.takeTurn(ctx)
	if err != nil {
		return Count{}, err
	}
	defer c.endTurn()
	letters := &c.group.letters
	id, logs, err := letters.survey(ctx)
	if err != nil {
		return Count{}, err
	}
	all := append([]*Counter{c}, others...)
	catchUp(all)
	for _, one := range all {
		one.follow(id, logs)
	}
	hasNews := slices.ContainsFunc(logs, func(log letterLog) bool { return len(c.lacking(log)) > 0 }) || c.ledger.NeedsPass()
	if hasNews {
		counting := c.all.counting[c.rule.NeedsRegistry()]
		if err := counting.Acquire(ctx, 1); err != nil {
			return Count{}, err
		}
		defer counting.Release(1)
	}
	defer c.all.fitMemory(all, hasNews)
	err = c.read(ctx, logs, others)
	if err == errOtherLog {
		for _, one := range all { // they have read the same log
			one.begin(Count{TopicID: id})
			one.follow(id, logs)
		}
		err = c.read(ctx, logs, others)
	}
	if err != nil {
		letters.setStale()
		return Count{}, err
	}
	tally := c.ledger.Tally()
	return Count{tally, id, cloneTrails(c.trails), formerOf(logs), c.groupsOf(ctx, logs, &tally)}, nil
}

// follow forgets what the topic no longer has.
func (c *Counter) follow(id kafkaid.TopicID, logs []letterLog) {
	if soFar := (Count{TopicID: c.topicID, Trails: c.trails}); !soFar.isOf(id, logs) {
		c.begin(Count{TopicID: id})
	}
	c.trails = append(c.trails, make([]ledger.Trail, len(logs)-len(c.trails))...)
	for i, log := range logs {
		if c.trails[i].DropBefore(log.start) {
			c.ledger.DropBefore(ledger.Place{Partition: log.partition, Offset: log.start})
		}
	}
}

// read gives the ledger all passes that it needs.
func (c *Counter) read(ctx context.Context, logs []letterLog, others []*Counter) error {
	for {
		for _, log := range logs {
			if err := c.readPartition(ctx, log, others); err != nil {
				return err
			}
		}
		if !c.ledger.NextPass() {
			return nil
		}
		clear(c.next)
	}
}
