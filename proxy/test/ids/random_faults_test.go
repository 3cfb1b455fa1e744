package ids_test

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

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/dice"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// Twelve programs send messages with ids. Pairs of them send the same ones. They crash, and
// send again what they had sent, in other batches and to other partitions. Some have a producer
// id. The broker reports errors for batches that are stored and for others that aren't.
// Connections break on both sides. Each id is stored exactly once, though all messages are
// equal.
func TestEachIDIsStoredOnce_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	for id, n := range crashes(t, 1, ByHeader) {
		if n != 1 {
			t.Errorf("%s is stored %d times", id, n)
		}
	}
}

// The same with three Oncegates that share their ids. Each program connects to any of them.
func TestEachSharedIDIsStoredOnce_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	server := redis.Start(t)
	for id, n := range crashes(t, 3, Sharing(t, server)) {
		if n != 1 {
			t.Errorf("%s is stored %d times", id, n)
		}
	}
}

// The control: without ids, the same programs store most messages several times.
func TestWithoutIDsCrashesCauseDuplicates_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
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

// crashes runs the programs with so many Oncegates. ids, if any, says how those find records
// that are stored. It returns how often each of 720 ids is stored.
func crashes(t *testing.T, oncegates int, keys func(*proxy.Config)) (copies map[string]int) {
	broken := dice.Fixed(1)
	withIDs := keys != nil
	if !withIDs {
		keys = func(*proxy.Config) {}
	}
	r, l := NewLyingRig(t, func(_, answer []byte) ([]byte, bool) {
		switch roll := broken.Roll(100); {
		case roll < 10:
			return withError(answer, broken.One(-1, 5, 6, 7, 13, 20, 56)), false
		case roll < 15:
			return []byte{}, true
		}
		return nil, false
	}, keys)
	all := []*Rig{r}
	for len(all) < oncegates {
		next := NewRigBefore(t, r.Broker, []string{l.Addr}, keys, func(c *proxy.Config) { c.GiveUp = 300 * time.Millisecond })
		next.BrokerAddr = next.Addr().String()
		all = append(all, next)
	}
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		return Refusal(req, broken.One(2, 3, 5, 6, 7, 10, 19, 56, 87)), nil, broken.Roll(100) < 6
	})
	l.TellProduce(l.F)
	copies = make(map[string]int)
	var clients sync.WaitGroup
	for i := range uint64(12) {
		c := crashing{Dice: dice.Fixed(10 + i), withID: i%4 < 2, withIDs: withIDs}
		for n := range 120 {
			id := fmt.Sprint(i/2, "-", n)
			c.left, copies[id] = append(c.left, id), 0
		}
		clients.Go(func() {
			for len(c.left) > 0 {
				c.connect(all[c.Roll(len(all))].Dial(t))
			}
		})
	}
	clients.Wait()
	count := 0
	for _, n := range r.Direct(t).Ends(Partitions) {
		count += int(n)
	}
	for _, record := range r.ReadLog(t, count) {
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
	*dice.Dice
	withID     bool
	withIDs    bool
	left, done []string
}

// connect sends a few batches over a connection, several at a time.
func (c *crashing) connect(conn *Client) {
	defer conn.Conn.Close()
	b := Plain(int32(c.Roll(Partitions)), "", time.Now().UnixMilli())
	if c.withID {
		b.PID, b.Epoch, b.First = 1<<40+int64(c.Roll(1<<30)), 0, 0 // nobody else has this id
	}
	for range 1 + c.Roll(5) {
		var sent [][]string
		for range 1 + c.Roll(3) {
			ids := c.some()
			sent, b.IDs = append(sent, ids), strings.Join(ids, " ")
			if conn.SendQuietly(ProduceRequest(9, 1, b)) != nil {
				return
			}
			b.First += int32(len(ids))
		}
		if c.Roll(8) == 0 { // it crashes
			if c.Roll(2) == 0 {
				conn.Conn.(*net.TCPConn).SetLinger(0)
			}
			return
		}
		failed := false
		for i, ids := range sent {
			answer, err := ReadFrame(conn.Conn)
			if err != nil {
				return
			}
			got, err := DecodeProduce(answer, conn.Next-int32(len(sent)-1-i))
			if err != nil {
				conn.T.Error(err)
				return
			}
			if got[0].Code != wire.None {
				failed = true
				continue
			}
			if failed && c.withID && c.withIDs {
				conn.T.Error("a success came behind an error; some clients take it for both batches")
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
	for range 1 + c.Roll(5) {
		if from := c.left; len(from) > 0 && c.Roll(4) > 0 || len(c.done) == 0 {
			ids = append(ids, c.draw(from[:min(len(from), 12)]))
		} else {
			ids = append(ids, c.draw(c.done))
		}
	}
	return ids
}

func (c *crashing) draw(of []string) string { return of[c.Roll(len(of))] }
