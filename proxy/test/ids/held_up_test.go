package ids_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// slowNetwork holds up Produce requests, and breaks their connections.
type slowNetwork struct {
	*Rig
	broker string

	mu        sync.Mutex
	isHolding bool
	held      []byte // the first request that it has held up; it arrives just before the next one that passes
}

func newSlowNetwork(t *testing.T, store func(*proxy.Config)) *slowNetwork {
	broker := NewBroker(t)
	n := &slowNetwork{broker: broker.ListenAddrs()[0]}
	addr := ListenBefore(t, n.broker, func(client, server net.Conn) {
		go io.Copy(client, server)
		for {
			request, err := ReadFrame(client)
			if err != nil || !n.passes(t, request) || !WriteFrame(server, request) {
				return
			}
		}
	})
	n.Rig = NewRigThrough(t, broker, addr, ByHeader, store, func(c *proxy.Config) { c.GiveUp = time.Second })
	return n
}

func (n *slowNetwork) passes(t *testing.T, request []byte) bool {
	if kmsg.Key(binary.BigEndian.Uint16(request)) != kmsg.Produce {
		return true
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.held == nil && n.isHolding:
		n.held = bytes.Clone(request)
	case n.held != nil && !n.isHolding:
		late, err := net.Dial("tcp", n.broker)
		if err == nil {
			defer late.Close()
			WriteFrame(late, n.held)
			_, err = ReadFrame(late)
		}
		if err != nil {
			t.Errorf("the request that was held up: %v", err)
		}
		n.held = nil
	}
	return !n.isHolding
}

// fail sends requests while the network holds them up, until Oncegate gives up.
func (n *slowNetwork) fail(t *testing.T, all ...*kmsg.ProduceRequest) {
	t.Helper()
	hold := func(on bool) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.isHolding = on
	}
	hold(true)
	defer hold(false)
	c := n.Dial(t)
	defer n.AwaitSessions(t, 0) // until then, its writer may still send the batch
	defer c.Conn.Close()
	c.SendAtOnce(all)
	for id := range int32(len(all)) {
		response, err := ReadFrame(c.Conn)
		if err != nil { // Oncegate closes the connection if it has lost its own for too long
			Expect(t, "the connection ends", err, io.EOF)
			return
		}
		got, err := DecodeProduce(response, id+1)
		Expect(t, "the response is an error", err == nil && got[0].Code != 0, true)
	}
}

// lose drops the request that was held up.
func (n *slowNetwork) lose() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.held = nil
}

// A batch reaches Kafka after its retry has searched the log, and before that retry writes. Only the small letters have
// an id. The controls are the batches in which all have one, or none.
func TestAMixedBatchThatIsHeldUpIsStoredOnce(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		words    string // a request for each
		failures int
	}{{"ab", 1}, {"AB", 1}, {"Ab", 1}, {"Ab", 2}, {"aBcDeF", 1}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
				n := newSlowNetwork(t, store)
				var all []*kmsg.ProduceRequest
				for word := range strings.FieldsSeq(c.words) {
					all = append(all, ProduceRequest(9, -1, Mixed(word)))
				}
				for range c.failures {
					n.fail(t, all...)
				}
				client := n.Dial(t)
				for _, retry := range all {
					Expect(t, "the retry", client.Produce(retry)[0].Code, 0)
				}
				Expect(t, "log", n.Values(t), strings.ReplaceAll(c.words, " ", ""))
			})
		})
	}
}

// A mixed batch has failed, and never arrives. Another Oncegate writes a newer value of k. Then a part of the batch comes again.
// The control is a retry of all of it.
func TestOnlyAWholeRetrySendsAnAttemptAgain(t *testing.T) {
	t.Parallel()
	for retry, log := range map[string]string{"j=x": "nx", "j=x i=y#1": "nxy", "k=o j=x i=y#1": "noxy"} {
		t.Run(retry, func(t *testing.T) {
			t.Parallel()
			n := newSlowNetwork(t, func(*proxy.Config) {})
			n.fail(t, rows("k=o j=x i=y#1"))
			n.lose()
			write(t, podOn(t, n.Broker), "k=n")
			write(t, n.Rig, retry)
			Expect(t, "log", n.Values(t), log)
		})
	}
}

// The store has lost the claim of the failed batch, so another Oncegate has stored its id in another slot.
func TestAnAttemptIsNotSentAgainAfterTheStoreHasLostIt(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	n := newSlowNetwork(t, func(c *proxy.Config) { Sharing(t, server)(c); NotFilling(c) })
	n.fail(t, rows("j=x i=y#1"))
	n.lose()
	server.Do(t, "flushall")
	write(t, podOn(t, n.Broker, Sharing(t, server), NotFilling), "i=y#1")
	write(t, n.Rig, "j=x i=y#1")
	Expect(t, "log", n.Values(t), "yx")
}

// Without the right to read, nobody would see that the first attempt is stored. So sending it again would cause a duplicate.
func TestAnAttemptIsNotSentAgainIfTheLogIsUnreadable(t *testing.T) {
	t.Parallel()
	n := newSlowNetwork(t, func(*proxy.Config) {})
	n.fail(t, rows("k=o j=x i=y#1"))
	n.lose()
	allow := n.ForbidReading()
	write(t, n.Rig, "k=o j=x")
	allow()
	Expect(t, "log", n.Values(t), "ox")
}
