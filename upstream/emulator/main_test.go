package emulator

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/fake"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// dialer connects to brokers through stand-ins.
type dialer struct {
	*Emulator
	network func(context.Context, string) (net.Conn, error)
	lose    *atomic.Bool
}

// lossy returns a dialer with an emulator of its own. Its network loses an answer if lose is set.
func lossy(t *testing.T, lose *atomic.Bool) *dialer {
	return &dialer{New(Config{ClientID: "oncegate", Log: zap.NewNop()}), fake.Dial(t), lose}
}

func (d *dialer) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := d.network(ctx, addr)
	if err != nil {
		return nil, err
	}
	return d.Wrap(&losing{Conn: conn, lose: d.lose}), nil
}

// losing is a network on which the answers to some requests get lost: the connection breaks. Only a
// connection that has carried a batch does. A client uses its others at any time.
type losing struct {
	net.Conn
	lose     *atomic.Bool
	produced atomic.Bool
}

func (c *losing) Write(p []byte) (int, error) {
	if len(p) > 4 && new(wire.Produce).Peek(p[4:]) == nil {
		c.produced.Store(true)
	}
	return c.Conn.Write(p)
}

func (c *losing) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.produced.Load() && c.lose.CompareAndSwap(true, false) {
		c.Close()
		return 0, net.ErrClosed
	}
	return n, err
}

// connect connects to addr, and closes the connection when the test ends.
func connect(t *testing.T, d *dialer, addr string) (net.Conn, error) {
	t.Helper()
	conn, err := d.Dial(t.Context(), addr)
	if err == nil {
		t.Cleanup(func() { conn.Close() })
	}
	return conn, err
}

func through(t *testing.T, d *dialer, k *kfake.Cluster, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	return fake.Through(t, d.Dial, k, opts...)
}

func produce(t *testing.T, client *kgo.Client, values ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for _, value := range values {
		if err := client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatalf("%s: %v", value, err)
		}
	}
}
