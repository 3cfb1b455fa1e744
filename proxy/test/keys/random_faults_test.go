package proxy

import (
	"bytes"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/frame"
	"github.com/oncegate/oncegate/proxy/keyed"
	"github.com/oncegate/oncegate/test/redis"
)

func byHeader(c *Config) {
	c.Keys = keyed.Config{Rules: []keyed.Rule{{Topics: testTopic, By: records.ByHeader, Header: "id"}}, Window: time.Hour, Bytes: 1 << 20}
}

// Twelve programs send messages with ids. Pairs of them send the same ones. They crash, and
// send again what they had sent, in other batches and to other partitions. Some have a producer
// id. The broker reports errors for batches that are stored and for others that aren't.
// Connections break on both sides. Each id is stored exactly once, though all messages are
// equal.
func TestEachKeyIsStoredOnce(t *testing.T) {
	t.Parallel()
	for id, n := range crashes(t, 1, byHeader) {
		if n != 1 {
			t.Errorf("%s is stored %d times", id, n)
		}
	}
}

// The same with three Oncegates that share their keys. Each program connects to any of them.
func TestEachSharedKeyIsStoredOnce(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	for id, n := range crashes(t, 3, sharing(t, server)) {
		if n != 1 {
			t.Errorf("%s is stored %d times", id, n)
		}
	}
}

// The control: without keys, the same programs store most messages several times.
func TestWithoutKeysCrashesCauseDuplicates(t *testing.T) {
	t.Parallel()
	twice := 0
	for _, n := range crashes(t, 1, nil) {
		if n > 1 {
			twice++
		}
	}
	if twice < 300 {
		t.Errorf("only %d messages are stored more than once", twice)
	}
}

// crashes runs the programs with so many Oncegates. keys, if any, says how those find records
// that are stored. It returns how often each of 720 ids is stored.
func crashes(t *testing.T, oncegates int, keys func(*Config)) (copies map[string]int) {
	broken := newDice(1)
	withKeys := keys != nil
	if !withKeys {
		keys = func(*Config) {}
	}
	r, l := newLyingRig(t, func(_, answer []byte) ([]byte, bool) {
		switch roll := broken.roll(100); {
		case roll < 10:
			return withError(answer, broken.one(-1, 5, 6, 7, 13, 20, 56)), false
		case roll < 15:
			return []byte{}, true
		}
		return nil, false
	}, keys)
	all := []*rig{r}
	for len(all) < oncegates {
		next := newRigBefore(t, r.broker, []string{l.addr}, keys, func(c *Config) { c.GiveUp = 300 * time.Millisecond })
		next.addr = next.Addr().String()
		all = append(all, next)
	}
	r.broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.broker.KeepControl()
		return refusal(req, broken.one(2, 3, 5, 6, 7, 10, 19, 56, 87)), nil, broken.roll(100) < 6
	})
	l.tellProduce(l.f)
	copies = make(map[string]int)
	var clients sync.WaitGroup
	for i := range uint64(12) {
		c := crashing{dice: newDice(10 + i), withID: i%4 < 2, withKeys: withKeys}
		for n := range 120 {
			id := fmt.Sprint(i/2, "-", n)
			c.left, copies[id] = append(c.left, id), 0
		}
		clients.Go(func() {
			for len(c.left) > 0 {
				c.connect(all[c.roll(len(all))].dial(t))
			}
		})
	}
	clients.Wait()
	count := 0
	for _, n := range r.direct(t).ends(testPartitions) {
		count += int(n)
	}
	for _, record := range r.readLog(t, count) {
		copies[string(record.Headers[0].Value)]++
	}
	return copies
}

// withError changes the error code in a broker's answer.
func withError(answer []byte, code int16) []byte {
	const head = 9 // length, correlation id and tagged fields
	r := kmsg.NewPtrProduceResponse()
	r.Version = 9
	if r.ReadFrom(answer[head:]) != nil {
		return nil
	}
	r.Topics[0].Partitions[0].ErrorCode = code
	out := r.AppendTo(bytes.Clone(answer[:head]))
	frame.SetLength(out)
	return out
}

// crashing is a producer that sends its messages until it has a success for each. Sometimes it
// also sends some of those again that it had a success for.
type crashing struct {
	*dice
	withID     bool
	withKeys   bool
	left, done []string
}

// connect sends a few batches over a connection, several at a time.
func (c *crashing) connect(conn *testClient) {
	defer conn.conn.Close()
	b := plain(int32(c.roll(testPartitions)), "", time.Now().UnixMilli())
	if c.withID {
		b.pid, b.epoch, b.first = 1<<40+int64(c.roll(1<<30)), 0, 0 // nobody else has this id
	}
	for range 1 + c.roll(5) {
		var sent [][]string
		for range 1 + c.roll(3) {
			ids := c.some()
			sent, b.ids = append(sent, ids), strings.Join(ids, " ")
			if conn.sendQuietly(produceRequest(9, 1, b)) != nil {
				return
			}
			b.first += int32(len(ids))
		}
		if c.roll(8) == 0 { // it crashes
			if c.roll(2) == 0 {
				conn.conn.(*net.TCPConn).SetLinger(0)
			}
			return
		}
		failed := false
		for i, ids := range sent {
			answer, err := readFrame(conn.conn)
			if err != nil {
				return
			}
			got, err := decodeProduce(answer, conn.next-int32(len(sent)-1-i))
			if err != nil {
				conn.t.Error(err)
				return
			}
			if got[0].code != wire.None {
				failed = true
				continue
			}
			if failed && c.withID && c.withKeys {
				conn.t.Error("a success came behind an error; some clients take it for both batches")
			}
			c.done = append(c.done, ids...)
			c.left = slices.DeleteFunc(c.left, func(id string) bool { return slices.Contains(ids, id) })
		}
		if failed && c.withID {
			return // it would begin a new epoch
		}
	}
}

// some returns what the next batch holds, in any order.
func (c *crashing) some() (ids []string) {
	for range 1 + c.roll(5) {
		if from := c.left; len(from) > 0 && c.roll(4) > 0 || len(c.done) == 0 {
			ids = append(ids, c.draw(from[:min(len(from), 12)]))
		} else {
			ids = append(ids, c.draw(c.done))
		}
	}
	return ids
}

func (c *crashing) draw(of []string) string { return of[c.roll(len(of))] }
