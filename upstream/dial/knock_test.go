package dial

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/oncegate/oncegate/internal/config/certs"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/tap"
)

func TestKnockFailsOnlyIfNoBrokerIsThere(t *testing.T) {
	t.Parallel()
	ca, other := secured.NewAuthority(t), secured.NewAuthority(t)
	plain := fake.Start(t).ListenAddrs()[0]
	encrypted := fake.Start(t, kfake.TLS(ca.Server(t))).ListenAddrs()[0]
	proxy := tap.NewSwitch(t, fmt.Sprint("127.0.0.1:", kafka.Ports(t, 1)), plain)
	proxy.HangUp()
	for name, c := range map[string]struct {
		addr    string
		tls     *certs.Files
		hangUps int // how many connections lead to the proxy first
		want    error
	}{
		"a broker":                 {addr: plain},
		"a broker with TLS":        {addr: encrypted, tls: &certs.Files{CAFile: ca.CAFile()}},
		"an untrusted certificate": {addr: encrypted, tls: &certs.Files{CAFile: other.CAFile()}},
		"one broken connection":    {addr: plain, hangUps: 1},
		"a proxy":                  {addr: proxy.Addr, want: ErrHangsUp},
		"a proxy, with TLS":        {addr: proxy.Addr, tls: &certs.Files{CAFile: ca.CAFile()}, want: ErrHangsUp},
	} {
		cfg, _ := configFor()
		cfg.TLS = c.tls
		cfg.Network = func(ctx context.Context, addr string) (net.Conn, error) {
			if c.hangUps > 0 {
				c.hangUps--
				addr = proxy.Addr
			}
			return TCP(ctx, addr)
		}
		conn, err := New(cfg).Knock(t.Context(), c.addr)
		if !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
		if err == nil {
			conn.Close()
		}
	}
}
