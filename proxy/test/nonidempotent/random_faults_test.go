package nonidempotent_test

import (
	"net"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/dice"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// Six producers with one client id send equal messages. What gets no success they send again,
// in other batches than before. The broker reports errors for batches that are stored and for
// others that aren't. Connections break on both sides. There must never be more successes than
// copies in the log.
func TestSuccessesAreStored_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	broken := dice.Fixed(1)
	r, l := NewLyingRig(t, func(_, answer []byte) ([]byte, bool) {
		switch roll := broken.Roll(100); {
		case roll < 10:
			return ErrorInstead(answer, broken.One(-1, 5, 6, 7, 13, 20, 56)), false
		case roll < 15:
			return []byte{}, true
		}
		return nil, false
	})
	r.Broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		return Refusal(req, broken.One(2, 3, 5, 6, 7, 10, 19, 56, 87)), nil, broken.Roll(100) < 6
	})
	l.TellProduce(l.F)
	told := successes{of: make(map[byte]int)}
	var clients sync.WaitGroup
	for i := range uint64(6) {
		clients.Go(func() {
			s := stormy{Dice: dice.Fixed(10 + i), told: told.add}
			// How many retries the faults cause depends on timing, so the clients go on until there are enough.
			for n := 0; n < 25 || n < 100 && r.Stats().RecordsLeftOut.Load() < 50; n++ {
				s.connect(r.Dial(t))
			}
		})
	}
	clients.Wait()
	told.mustBeStored(t, r)
	if r.Stats().RecordsLeftOut.Load() < 50 {
		t.Errorf("only %d records were recognised as retries", r.Stats().RecordsLeftOut.Load())
	}
}

// successes counts the successes that clients got, by the values of their messages.
type successes struct {
	mu sync.Mutex
	of map[byte]int
}

func (s *successes) add(values string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range []byte(values) {
		s.of[v]++
	}
}

// mustBeStored fails if there are more successes for a value than copies in the log.
func (s *successes) mustBeStored(t *testing.T, r *Rig) {
	t.Helper()
	copies := make(map[byte]int)
	for _, record := range r.ReadLog(t, int(r.Direct(t).End(0))) {
		copies[record.Value[0]]++
	}
	for value, n := range s.of {
		if n > copies[value] {
			t.Errorf("%c: %d successes, %d copies", value, n, copies[value])
		}
	}
}

// stormy is a producer without a producer id.
type stormy struct {
	*dice.Dice
	told  func(values string)
	again []string // batches without a success
}

// connect sends a few batches over a connection, several at a time.
func (s *stormy) connect(c *Client) {
	defer c.Conn.Close()
	for range 1 + s.Roll(8) {
		var sent []string
		for range 1 + s.Roll(3) {
			sent = append(sent, s.next())
			if c.SendQuietly(ProduceRequest(9, 1, Plain(0, sent[len(sent)-1], 7))) != nil {
				s.again = append(s.again, sent...)
				return
			}
		}
		if s.Roll(10) == 0 { // it disconnects
			s.again = append(s.again, sent...)
			if s.Roll(2) == 0 {
				c.Conn.(*net.TCPConn).SetLinger(0)
			}
			return
		}
		for i, values := range sent {
			answer, err := ReadFrame(c.Conn)
			if ne, ok := err.(net.Error); ok && ne.Timeout() {
				c.T.Error("no answer, and the connection stays open")
			}
			if err != nil {
				s.again = append(s.again, sent[i:]...)
				return
			}
			got, err := DecodeProduce(answer, c.Next-int32(len(sent)-1-i))
			switch {
			case err != nil:
				c.T.Error(err)
			case got[0].Code == wire.None:
				s.told(values)
			default:
				s.again = append(s.again, values)
			}
		}
	}
}

// next returns the values of the next batch: new ones, or some without a success, alone or
// with a new one.
func (s *stormy) next() (values string) {
	letter := func() string { return string(rune('a' + s.Roll(26))) }
	if len(s.again) == 0 {
		for range 1 + s.Roll(3) {
			values += letter()
		}
		return values
	}
	values, s.again = s.again[0], s.again[1:]
	switch s.Roll(4) {
	case 0:
		return values + letter()
	case 1:
		if len(values) > 1 {
			s.again = append([]string{values[1:]}, s.again...)
			return values[:1]
		}
	}
	return values
}
