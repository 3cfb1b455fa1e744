package dial

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/oncegate/oncegate/test/kit/wait"
)

// nameServer answers every question for an IPv4 address with the same address, which the test
// sets.
type nameServer struct {
	ip    atomic.Value
	fails atomic.Bool
	delay atomic.Int64
}

func startNameServer(t *testing.T) *nameServer {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := new(nameServer)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		buf := make([]byte, 1500)
		for {
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			if answer := s.answer(buf[:n]); answer != nil {
				time.AfterFunc(time.Duration(s.delay.Load()), func() { conn.WriteTo(answer, from) })
			}
		}
	}()
	before := net.DefaultResolver
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", conn.LocalAddr().String())
	}}
	t.Cleanup(func() {
		for range cap(lateAttempts) { // waits for those that run, since they read the variable
			lateAttempts <- struct{}{}
		}
		net.DefaultResolver = before
		for range cap(lateAttempts) {
			<-lateAttempts
		}
		conn.Close()
		<-ended
	})
	return s
}

func (s *nameServer) answer(question []byte) []byte {
	var m dnsmessage.Message
	if m.Unpack(question) != nil || len(m.Questions) != 1 {
		return nil
	}
	m.Response, m.Additionals = true, nil
	if s.fails.Load() {
		m.RCode = dnsmessage.RCodeServerFailure
	} else if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
		m.Answers = []dnsmessage.Resource{{
			Header: dnsmessage.ResourceHeader{Name: q.Name, Type: q.Type, Class: q.Class, TTL: 3600},
			Body:   &dnsmessage.AResource{A: s.ip.Load().([4]byte)},
		}}
	}
	out, _ := m.Pack()
	return out
}

// Dial resolves the broker's name each time. So it finds a broker that comes back with another
// IP address, as pods do. Without an answer, it leaves the earlier address alone.
func TestNamesAreResolvedByEachDial(t *testing.T) {
	first, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	_, port, _ := net.SplitHostPort(first.Addr().String())
	second, err := net.Listen("tcp", net.JoinHostPort("127.0.0.2", port))
	if err != nil {
		t.Fatal(err) // Linux has all of 127.0.0.0/8
	}
	defer second.Close()
	names := startNameServer(t)
	cfg, _ := configFor()
	d := New(cfg)
	for _, ip := range [][4]byte{{127, 0, 0, 1}, {127, 0, 0, 2}, {127, 0, 0, 1}} {
		names.ip.Store(ip)
		conn, err := connect(t, d, net.JoinHostPort("kafka-1.example", port))
		if err != nil {
			t.Fatal(err)
		}
		if got := conn.RemoteAddr().(*net.TCPAddr).IP; !got.Equal(net.IP(ip[:])) {
			t.Errorf("dialled %v, the name leads to %v", got, ip)
		}
		conn.Close()
	}
	names.fails.Store(true)
	_, err = connect(t, d, net.JoinHostPort("kafka-1.example", port))
	if failed, ok := errors.AsType[*Error](err); !ok || failed.Step != StepResolve {
		t.Errorf("without an answer: %v", err)
	}
}

func TestALookupDoesNotUseUpTheTimeout(t *testing.T) {
	broker, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	_, port, _ := net.SplitHostPort(broker.Addr().String())
	cfg, _ := configFor()
	cfg.DialTimeout = time.Second
	names := startNameServer(t)
	names.ip.Store([4]byte{127, 0, 0, 1})
	names.delay.Store(int64(cfg.DialTimeout * 3 / 2))
	if _, err := connect(t, New(cfg), net.JoinHostPort("kafka-1.example.", port)); err != nil {
		t.Error(err)
	}
}

// Each lookup takes longer than its caller waits, and nobody waits when it ends.
func TestASlowLookupServesTheNextAttempt(t *testing.T) {
	broker, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	_, port, _ := net.SplitHostPort(broker.Addr().String())
	addr := net.JoinHostPort("kafka-2.example.", port)
	names := startNameServer(t)
	names.ip.Store([4]byte{127, 0, 0, 1})
	names.delay.Store(int64(slowLookup + 2*time.Second))
	cfg, _ := configFor()
	d := New(cfg)
	d.OnAttempt(func(_ string, _ time.Time, err error) {
		if err != nil && !names.fails.Load() {
			t.Errorf("the broker counts as down: %v", err)
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), slowLookup+time.Second)
	defer cancel()
	if _, err := d.Dial(ctx, addr); err == nil {
		t.Fatal("the control: the lookup has not taken long")
	}
	wait.Until(t, "the attempt has its connection", func() bool { return lateConns.Has(addr) })
	names.fails.Store(true)
	names.delay.Store(0)
	if _, err := connect(t, d, addr); err == nil {
		t.Fatal("a name server that answers at once was not asked")
	}
	names.delay.Store(int64(slowLookup + time.Second))
	if _, err := connect(t, d, addr); err != nil {
		t.Error(err)
	}
	names.delay.Store(0)
	if _, err := connect(t, d, addr); err == nil {
		t.Error("a further connection has needed no lookup")
	}
}
