package idtable

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/filling"
	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/store/journal"
	"github.com/oncegate/oncegate/internal/store/redisstore"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// indexRig has the filling.Index of a topic with two partitions. The record at each offset has an id of its own.
type indexRig struct {
	filling.Index
	t      *testing.T
	table  *Table
	server *redis.Server          // nil for the memory
	before atomic.Pointer[func()] // runs once, before the next id is sent to the server
}

type watchedConn struct {
	net.Conn
	rig *indexRig
}

func (c watchedConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("oncegate:idididid")) {
		if f := c.rig.before.Swap(nil); f != nil {
			(*f)()
		}
	}
	return c.Conn.Write(b)
}

func idAt(offset int64) ids.ID { return ids.ID{0x6964696469646964, uint64(offset)} }

func newIndexRig(t *testing.T, isShared bool) *indexRig {
	r := &indexRig{t: t}
	cfg := Config{Rules: []Rule{{Topics: "payments", By: records.ByContent}}, Window: time.Hour, Bytes: 1 << 20}
	cfg.Journal = journal.Config{Dir: t.TempDir(), Log: zap.NewNop()}
	var err error
	if isShared {
		r.server = redis.Start(t)
		cfg.Store, err = redisstore.Open(redisstore.Config{
			Addresses: []string{r.server.Addr}, Window: cfg.Window, Bytes: cfg.Bytes, Log: zap.NewNop(), Timeout: wait.Limit,
			Network: func(ctx context.Context, addr string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
				return watchedConn{conn, r}, err
			},
		})
		r.must(err)
	}
	r.table, err = New(cfg)
	r.must(err)
	t.Cleanup(r.table.Close)
	topic := r.table.topicOf(&cfg.Rules[0], "payments", [16]byte{1})
	if isShared {
		r.Index = redisstore.IndexOf(cfg.Store, topic)
	} else {
		r.Index = r.table.openInMemory(topic)
	}
	r.expect("at first", nil, nil, refill.NoBookmark)
	return r
}

func (r *indexRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *indexRig) begin(s refill.Start) error {
	return r.Begin(r.t.Context(), []refill.Start{s, {Offset: -1}})
}

func chunkOf(from, to int64) *refill.Chunk {
	c := &refill.Chunk{From: from, To: to}
	for offset := from; offset < to; offset++ {
		c.IDs = append(c.IDs, refill.ID{Digest: idAt(offset), Place: ids.Place{Offset: offset, Sum: 1}, At: time.Now().UnixMilli()})
	}
	return c
}

func (r *indexRig) add(from, to int64) error { return r.Add(r.t.Context(), chunkOf(from, to)) }

// expect checks a step's error, and the first partition's bookmark. The store must have each id before that.
func (r *indexRig) expect(step string, err, wantErr error, want int64) {
	r.t.Helper()
	got, failure := r.Bookmarks(r.t.Context(), 2)
	r.must(failure)
	if !errors.Is(err, wantErr) || !slices.Equal(got, []int64{want, refill.NoBookmark}) {
		r.t.Fatalf("%s: got %v and the bookmarks %v, want %v and %d", step, err, got, wantErr, want)
	}
	for _, id := range chunkOf(0, want).IDs {
		held := []*ids.Held{r.table.heldInMemory(id.Digest)}
		if r.server != nil {
			held, failure = redisstore.LookUp(r.t.Context(), r.table.Store, []refill.ID{id})
			r.must(failure)
		}
		if held[0] == nil {
			r.t.Fatalf("%s: the id at %d is missing", step, id.Place.Offset)
		}
	}
}

func TestIndexContract(t *testing.T) {
	for name, isShared := range map[string]bool{"memory": false, "shared": true} {
		t.Run(name, func(t *testing.T) {
			r := newIndexRig(t, isShared)
			r.expect("a chunk without a bookmark", r.add(0, 2), filling.ErrMoved, refill.NoBookmark)
			r.expect("the beginning", r.begin(refill.Start{End: 4}), nil, 0)
			r.expect("a chunk", r.add(0, 4), nil, 4)
			r.expect("another reader begins", r.begin(refill.Start{End: 3}), nil, 4)
			r.expect("its chunk", r.add(0, 2), nil, 4)
			r.expect("a chunk behind a gap", r.add(6, 8), filling.ErrMoved, 4)
			c := chunkOf(3, 6)
			c.IDs = append(c.IDs, refill.ID{Digest: idAt(0), Place: ids.Place{Offset: 9}, At: time.Now().UnixMilli()})
			r.expect("a chunk that overlaps", r.Add(t.Context(), c), nil, 6)
			if c.IDs[0].Copy != refill.FirstCopy || c.IDs[1].Copy != refill.FirstCopy || c.IDs[3].Copy != refill.LaterCopy {
				t.Errorf("the copies are %+v", c.IDs)
			}
			r.expect("a truncated log", r.begin(refill.Start{Offset: 1, End: 5, IsTruncated: true}), nil, 1)
			if s, err := r.SyncRoster(t.Context(), time.Second); err != nil || s != (refill.RosterStatus{}) {
				t.Errorf("alone, its standing is %+v: %v", s, err)
			}
			if isShared {
				r.checkFaults()
			}
		})
	}
}

// checkFaults is the part of the contract that the memory can't break.
func (r *indexRig) checkFaults() {
	name := "oncegate:idididid" + strings.Repeat("\x00", 7) + "\x07"
	r.server.Do(r.t, "rpush", name, "no id")
	err := r.add(1, 9)
	if err == nil {
		r.t.Error("an id was refused, but its chunk was not")
	}
	r.expect("an id is refused", nil, nil, 1)
	r.before.Store(new(func() { r.server.Do(r.t, "flushall") }))
	r.expect("the store is emptied during a chunk", r.add(1, 9), filling.ErrMoved, refill.NoBookmark)
}
