package redisstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/dedup/replay"
	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
)

// The store also keeps each replay.Barrier, for a window. Its name is "oncegate:old:TOPIC:PARTITION:RECORDKEY", and its value
// is text: "OPEN END NEWER LAST BY". Earlier releases ignore it. Another layout gets another name.

// Partition names a partition of a topic.
type Partition struct {
	Topic kafkaid.TopicID
	Index int32
}

func partitionOf(slot ids.Slot) Partition { return Partition{slot.Topic, slot.Partition} }

func nameOfBarrier(in Partition, recordKey uint64) string {
	return fmt.Sprintf("%sold:%x:%d:%x", prefix, in.Topic, in.Index, recordKey)
}

// changeBarrier is replay.Barrier.With. Its arguments are the token, the end or nothing, the last id or the stamp, the window,
// and the place of a newer value.
const changeBarrier = `local open, ends, newer, last, by = string.match(redis.call('GET', KEYS[1]) or '0 0 0 0:0 -1:0:0', '^(%S+) (%d+) (%d+) (%S+) (%S+)$')
if ARGV[2] == '' then
local was, before = string.match(by, '^(.*):(.*)$')
local producer, sequence = string.match(ARGV[3], '^(.*):(.*)$')
local back = (tonumber(before) - tonumber(sequence)) % 2147483648
open = ARGV[1]
if producer ~= was or back >= 1073741824 then by = ARGV[3] end
else
if open == ARGV[1] then open = '0' end
if tonumber(ARGV[2]) >= tonumber(ends) then ends, last = ARGV[2], ARGV[3] end
if tonumber(ARGV[5]) > tonumber(newer) then newer = ARGV[5] end
end
redis.call('SET', KEYS[1], open .. ' ' .. ends .. ' ' .. newer .. ' ' .. last .. ' ' .. by, 'PX', ARGV[4])
return 0`

const barrierFormat = "%x %d %d %x:%x %d:%d:%d"

func parseBarrier(value string) (m replay.Barrier, err error) {
	_, err = fmt.Sscanf(value, barrierFormat, &m.Open, &m.End, &m.Newer, &m.Last[0], &m.Last[1], &m.By.ProducerID, &m.By.Epoch, &m.By.Sequence)
	if err != nil {
		return m, fmt.Errorf("an entry of the shared store holds %q: %w", value, err)
	}
	return m, nil
}

// appendBarriers adds the commands for an update's changes of barriers to a pipeline.
func appendBarriers(ctx context.Context, pipe redis.Pipeliner, u *update) {
	left := milliseconds(time.Until(u.until))
	for i, c := range u.barriers {
		end, rest := "", fmt.Sprintf("%d:%d:%d", c.By.ProducerID, c.By.Epoch, c.By.Sequence)
		if c.Closes {
			end, rest = fmt.Sprint(c.End), fmt.Sprintf("%x:%x", c.Last[0], c.Last[1])
		}
		pipe.Eval(ctx, changeBarrier, u.names[i:i+1], fmt.Sprintf("%x", c.Token), end, rest, left, c.Newer)
	}
}

// ChangeBarriers sends some changes of barriers. Closings follow within a moment. For openings, the channel is closed once the store
// has them, or is down. They then wait for its return.
func (s *backend) ChangeBarriers(in Partition, all []replay.Change, window time.Duration) <-chan struct{} {
	u := update{in: in, barriers: all, until: time.Now().Add(s.window(window))}
	for _, c := range all {
		u.names = append(u.names, nameOfBarrier(in, c.RecordKey))
	}
	if all[0].Closes || s.down.Load() != nil {
		s.addUpdate(u)
		s.flushSoon()
		return nil
	}
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		for some := range u.pieces() {
			if s.down.Load() != nil {
				s.addUpdate(*some)
			} else {
				_ = s.send(context.Background(), []*update{some}, func(redis.Pipeliner) {})
			}
		}
	}()
	return sent
}

// BarrierQuery asks for the barrier of a record key.
type BarrierQuery struct {
	In        Partition
	RecordKey uint64
	Barrier   replay.Barrier // the response
}

// ReadBarriers answers some queries, in one round trip.
func (s *backend) ReadBarriers(ctx context.Context, all []BarrierQuery) error {
	if err := s.down.Load(); err != nil {
		return *err
	}
	responses := make([]*redis.StringCmd, len(all))
	err := s.send(ctx, nil, func(pipe redis.Pipeliner) {
		for i, q := range all {
			responses[i] = redis.NewStringCmd(ctx, "get", nameOfBarrier(q.In, q.RecordKey))
			pipe.Process(ctx, responses[i])
		}
	})
	for i := 0; i < len(all) && err == nil; i++ {
		if responses[i].Err() != redis.Nil {
			all[i].Barrier, err = parseBarrier(responses[i].Val())
		}
	}
	return err
}

// OwnBarriers returns the barriers that this process knows, and for how long they may matter. They are restored with its ids.
type OwnBarriers func() ([]BarrierQuery, time.Duration)

// restoreBarriers writes the barriers of this process to a server, if the server lacks them.
func (r *restoration) restoreBarriers(ctx context.Context) error {
	own := r.store.ownBarriers.Load()
	if own == nil {
		return nil
	}
	all, window := (*own)()
	for some := range slices.Chunk(all, maxCommands) {
		pipe := r.conn.Pipeline()
		for _, q := range some {
			m := &q.Barrier
			value := fmt.Sprintf(barrierFormat, m.Open, m.End, m.Newer, m.Last[0], m.Last[1], m.By.ProducerID, m.By.Epoch, m.By.Sequence)
			pipe.SetNX(ctx, nameOfBarrier(q.In, q.RecordKey), value, r.store.window(window))
		}
		if err := r.permit.run(ctx, r.conn, pipe.Cmds()); err != nil && !isAnswer(err) { // a node of a cluster refuses the barriers of other nodes
			return err
		}
	}
	return nil
}
