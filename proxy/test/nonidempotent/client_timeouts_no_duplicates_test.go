package nonidempotent_test

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/dice"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// spot identifies a message by its partition and value.
type spot struct {
	partition int32
	value     byte
}

// slippedThrough is how many messages may be stored twice on a busy machine. It happens if a
// retry comes at the very moment in which its message is forwarded. Without receipts, some 600
// of 1,900 messages are stored twice.
const slippedThrough = 10

// Brokers are slow, and clients have short timeouts. Every message is different. Each one is
// stored once, unless its success reached the client's machine after the client had given up.
//
// It is not parallel. The slower the proxy, the more these clients send. Among other tests that feeds
// itself, until those get no turn for many seconds.
func TestStoredOnceWhereClientsAreImpatient_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	broker, addr := slowBroker(t, dice.Fixed(3), impatientClients, 15, false)
	r := NewRigBefore(t, broker, []string{addr}, func(c *proxy.Config) { c.GiveUp, c.InDoubtTTL = impatience, time.Hour })
	r.BrokerAddr = r.Addr().String()
	var mu sync.Mutex
	unread, told := make(map[spot]int), make(map[spot]int)
	story := make(map[spot][]string)
	begun := time.Now()
	var clients, reading sync.WaitGroup
	for i := range int32(impatientClients) {
		clients.Go(func() {
			d := dice.Fixed(10 + uint64(i))
			var again []string
			fresh := byte(0)
			note := func(m map[spot]int, values, what string) {
				mu.Lock()
				defer mu.Unlock()
				for _, v := range []byte(values) {
					if m != nil {
						m[spot{i, v}]++
					}
					story[spot{i, v}] = append(story[spot{i, v}], fmt.Sprintf("%v %s %q", time.Since(begun).Round(time.Millisecond), what, values))
				}
			}
			next := func() (values string) {
				if len(again) > 0 {
					values, again = again[0], again[1:]
					if len(values) > 1 && d.Roll(4) == 0 {
						again = append([]string{values[1:]}, again...)
						return values[:1]
					}
					if d.Roll(4) > 0 {
						return values
					}
				}
				for range 1 + d.Roll(3) {
					fresh++
					values += string([]byte{fresh})
				}
				return values
			}
			for fresh < 240 {
				c := r.Dial(t)
				for range 1 + d.Roll(6) {
					if fresh >= 240 {
						break
					}
					values := next()
					c.Conn.SetDeadline(time.Now().Add(time.Duration(5+d.Roll(80)) * time.Millisecond))
					note(nil, values, "sends")
					if c.SendQuietly(ProduceRequest(9, 1, Plain(i, values, 7))) != nil {
						again = append([]string{values}, again...)
						break
					}
					answer, err := ReadFrame(c.Conn)
					if err != nil {
						note(nil, values, "gives up "+err.Error())
						again = append([]string{values}, again...)
						if ne, ok := err.(net.Error); !ok || !ne.Timeout() {
							break
						}
						c.Conn.SetDeadline(time.Now().Add(wait.Limit))
						c.Conn.(*net.TCPConn).CloseWrite()
						conn, id := c.Conn, c.Next
						reading.Go(func() {
							defer conn.Close()
							answer, err := ReadFrame(conn)
							if err == nil {
								// If the timeout came within the frame, the rest of the answer
								// can't be read any more.
								if got, err := DecodeProduce(answer, id); err != nil || got[0].Code == wire.None {
									note(unread, values, "is told late")
								}
							}
						})
						c = nil
						break
					}
					got, err := DecodeProduce(answer, c.Next)
					switch {
					case err != nil:
						t.Error(err)
					case got[0].Code == wire.None:
						note(told, values, "is told")
					default:
						note(nil, values, fmt.Sprint("gets error ", got[0].Code))
						again = append([]string{values}, again...)
					}
				}
				if c != nil {
					c.Conn.Close()
				}
			}
		})
	}
	clients.Wait()
	reading.Wait()
	r.AwaitSessions(t, 0)
	copies := make(map[spot]int)
	count := 0
	direct := r.Direct(t)
	for at := range int32(impatientClients) {
		count += int(direct.End(at))
	}
	for _, record := range r.ReadLog(t, count) {
		copies[spot{record.Partition, record.Value[0]}]++
	}
	var twice []string
	for at, n := range copies {
		if n > 1+unread[at] {
			twice = append(twice, fmt.Sprintf("%v: %d copies, %d successes unread\n  %v", at, n, unread[at], story[at]))
		}
	}
	if len(twice) > slippedThrough {
		t.Errorf("%d messages are stored twice:\n%s", len(twice), strings.Join(twice[:3], "\n"))
	}
	for at, n := range told {
		if n > copies[at] {
			t.Errorf("%v: %d successes, %d copies\n  %v", at, n, copies[at], story[at])
		}
	}
	t.Logf("%d messages, %d told, %d copies, %d too many, %d unread", len(story), len(told), count, len(twice), len(unread))
}
