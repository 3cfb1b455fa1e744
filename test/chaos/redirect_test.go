package chaos

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"golang.org/x/sys/unix"

	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// The test's own namespace stands for a pod. These addresses are in another one.
const (
	firstBroker  = "192.0.2.1:9092"
	secondBroker = "[2001:db8::2]:9094"
	service      = "192.0.2.3:9092" // a bootstrap address that no broker advertises
	stranger     = "192.0.2.4:9092"
	otherPort    = "192.0.2.4:8080"
)

// An application without idempotence knows only Kafka's own addresses, and answers get lost. With
// the rules, each message is stored once. Without them, there are duplicates.
func TestRedirect_Alone(t *testing.T) {
	tier.SkipUnlessNamed(t)
	kafka.RequireTools(t, missing())
	options := secured.Faulty(kafka.V44, 2)
	options.Advertised = []string{firstBroker, secondBroker}
	k := startKafka(t, options)
	plan := &faults.Plan{}
	others := make(map[string]*net.TCPListener)
	outside(t, func() {
		for addr, id := range map[string]int32{firstBroker: 1, secondBroker: 2, service: 1} {
			hop, err := faults.Listen(addr, k.Broker(id).Addr(kafka.Faulty), plan)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(hop.Close)
		}
		for _, addr := range []string{stranger, otherPort} {
			l, err := net.Listen("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { l.Close() })
			others[addr] = l.(*net.TCPListener)
		}
	})
	// reached reports whether a connection has arrived at one of the others.
	reached := func(addr string) bool {
		others[addr].SetDeadline(time.Now().Add(time.Second))
		conn, err := others[addr].Accept()
		return err == nil && conn.Close() == nil
	}
	// duplicates writes to both brokers, and loses every fifth answer.
	duplicates := func(t *testing.T, app *kgo.Client) (n int) {
		const messages = 20
		for _, b := range k.Brokers() {
			topic := fmt.Sprint("redirect-", time.Now().UnixNano())
			k.CreateTopicOn(t, topic, b.ID)
			for i := range messages {
				if i%5 == 1 {
					plan.Next(faults.LoseAck)
				}
				sendNumber(t, app, topic, i)
			}
			n += extraCopies(t, k, topic, messages)
		}
		t.Logf("%d duplicates", n)
		return n
	}
	redirect := func(t *testing.T, g *gate.Gate) {
		mustRun(t, binary, "redirect", "--ports=8080", "--user=0") // the next call replaces these rules
		mustRun(t, binary, "redirect", "--ports=9092,9094", fmt.Sprint("--to=", g.Port), "--user=0")
		t.Cleanup(func() { mustRun(t, binary, "redirect", "--remove") })
	}
	asApplication := kgo.Dialer(dialAsApplication)
	login := kgo.SASL(plain.Auth{User: secured.User, Pass: secured.Secret}.AsMechanism())

	t.Run("Oncegate logs in", func(t *testing.T) {
		g := startGate(t, []string{service}, "127.0.0.1", "LISTEN_REDIRECTED=on",
			"UPSTREAM_SASL_MECHANISM=PLAIN", "UPSTREAM_SASL_USER="+secured.User, "UPSTREAM_SASL_PASSWORD="+secured.Secret)
		redirect(t, g)
		app := eagerClient(t, service, asApplication, kgo.DisableIdempotentWrite())
		if duplicates(t, app) != 0 {
			t.Error("messages are stored twice")
		}
		if got := brokersSeen(t, app); !slices.Equal(got, options.Advertised) {
			t.Errorf("the application sees the brokers at %v", got)
		}
		if got := brokersSeen(t, eagerClient(t, g.Bootstrap(), asApplication)); !strings.HasPrefix(got[0], "127.0.0.1:") {
			t.Errorf("a client that connects to Oncegate itself sees the brokers at %v", got)
		}
		if err := eagerClient(t, stranger, asApplication).Ping(t.Context()); err == nil || reached(stranger) {
			t.Errorf("a connection to a stranger was served: %v", err)
		}
		if !strings.Contains(g.Log(t), stranger) {
			t.Error("the log doesn't name the stranger")
		}
		if conn, err := dialAsApplication(t.Context(), "tcp", otherPort); err != nil || conn.Close() != nil || !reached(otherPort) {
			t.Errorf("a connection to another port did not arrive: %v", err)
		}
	})
	t.Run("the application logs in", func(t *testing.T) {
		g := startGate(t, options.Advertised, "127.0.0.1", "LISTEN_REDIRECTED=on")
		redirect(t, g)
		app := eagerClient(t, secondBroker, asApplication, login, kgo.DisableIdempotentWrite())
		before := duplicates(t, app)
		g.Kill()
		if conn, err := dialAsApplication(t.Context(), "tcp", firstBroker); err == nil {
			conn.Close()
			t.Error("the application reaches Kafka while Oncegate is down")
		}
		g.Restart(t)
		if before+duplicates(t, app) != 0 {
			t.Error("messages are stored twice")
		}
	})
	t.Run("control", func(t *testing.T) {
		if duplicates(t, eagerClient(t, service, asApplication, login, kgo.DisableIdempotentWrite())) == 0 {
			t.Error("the faults caused no duplicates, so the test has shown nothing")
		}
	})
}

// outside calls listen in a new network namespace that has a link to the test's own. The namespace
// lasts as long as its sockets. Other goroutines stay in the test's namespace.
func outside(t *testing.T, listen func()) {
	t.Helper()
	ip := func(commands ...string) {
		for _, c := range commands {
			mustRun(t, "ip", strings.Fields(c)...)
		}
	}
	runtime.LockOSThread() // if the test fails here, the thread ends with it
	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	defer home.Close()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	ip(fmt.Sprintf("link add kafka type veth peer name pod netns /proc/%d/fd/%d", os.Getpid(), home.Fd()), "link set kafka up",
		"addr add 192.0.2.1/24 dev kafka", "addr add 2001:db8::2/64 dev kafka nodad", "addr add 192.0.2.3/24 dev kafka", "addr add 192.0.2.4/24 dev kafka")
	listen()
	if err := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	runtime.UnlockOSThread()
	t.Cleanup(func() { ip("link delete pod") })
	ip("link set pod up", "addr add 192.0.2.100/24 dev pod", "addr add 2001:db8::100/64 dev pod nodad")
}

// dialAsApplication connects with a socket that belongs to another user than Oncegate's.
func dialAsApplication(ctx context.Context, network, addr string) (net.Conn, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Setfsuid(1000); err != nil {
		return nil, err
	}
	defer unix.Setfsuid(0)
	return new(net.Dialer).DialContext(ctx, network, addr)
}

func brokersSeen(t *testing.T, client *kgo.Client) (addrs []string) {
	t.Helper()
	brokers, err := kadm.NewClient(client).ListBrokers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range brokers {
		addrs = append(addrs, net.JoinHostPort(b.Host, fmt.Sprint(b.Port)))
	}
	return addrs
}

func mustRun(t *testing.T, program string, args ...string) {
	t.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %v: %v\n%s", program, args, err, out)
	}
}
