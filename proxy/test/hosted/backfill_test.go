package hosted

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// newForgetful returns a rig whose broker stores its first batch, loses the answer, and forgets the producer. meanwhile is
// called before the connection ends.
func newForgetful(t *testing.T, meanwhile func(), change func(*proxy.Config)) *proxytest.Rig {
	broker := proxytest.NewBroker(t)
	var hasForgotten atomic.Bool
	front := tap.Before(t, broker.ListenAddrs()[0], tap.EachRequest(func(x *tap.Exchange) {
		switch {
		case x.Key != kmsg.Produce:
		case hasForgotten.Swap(true):
			_, req, _ := wire.DecodeRequest(x.Request)
			wire.StampBatch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records, -1, -1, -1)
		default:
			x.Forward()
			meanwhile()
			x.Cut()
		}
		x.Pass()
	}))
	return proxytest.NewRigThrough(t, broker, front, change)
}

// A broker soon forgets a producer with old timestamps. So the log is read before a batch goes again. The cases in which it
// can't be read are the control.
func TestBackfillWithALostAnswer(t *testing.T) {
	t.Parallel()
	old := time.Now().Add(-72 * time.Hour).UnixMilli()
	forbid := func(r *proxytest.Rig) { r.ForbidReading() }
	breakOff := func(r *proxytest.Rig) {
		r.Broker.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			r.Broker.KeepControl()
			return nil, errors.New("it stops"), true
		})
	}
	for name, c := range map[string]struct {
		change    func(*proxy.Config)
		timestamp int64
		others    int64 // large records before the batch, and half as many after it
		hinder    func(*proxytest.Rig)
		copies    int64
	}{
		"no rule":         {proxytest.Patient, old, 0, nil, 1},
		"a rule":          {proxytest.ByHeader, old, 0, nil, 1},
		"no timestamps":   {proxytest.ByHeader, -1, 0, nil, 1},
		"a long log":      {proxytest.Patient, -1, 20, nil, 1},
		"no READ":         {proxytest.Patient, old, 0, forbid, 2},
		"reads break off": {proxytest.Patient, old, 0, breakOff, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			isStored, goOn := make(chan struct{}), make(chan struct{})
			r := newForgetful(t, func() { close(isStored); <-goOn }, c.change)
			direct := r.Direct(t)
			fill := func(records int64) {
				for range records {
					large := proxytest.ProduceRequest(9, -1, proxytest.Plain(0, "x", 1))
					large.Topics[0].Partitions[0].Records = proxytest.BigBatch(-1, 600_000)
					direct.Produce(large)
				}
			}
			if c.hinder != nil {
				c.hinder(r)
			}
			batch := proxytest.Lettered(0, "a")
			batch.Timestamp = c.timestamp
			client, req := r.Dial(t), proxytest.ProduceRequest(9, -1, batch)

			fill(c.others)
			id := client.Send(req)
			<-isStored
			fill(c.others / 2)
			close(goOn)
			proxytest.Expect(t, "answer", proxytest.AnswersOf(client.Receive(req, id)), []proxytest.Answer{{Offset: c.others + c.copies - 1}})
			proxytest.Expect(t, "copies", direct.End(0)-c.others*3/2, c.copies)
		})
	}
}
