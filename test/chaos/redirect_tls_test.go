package chaos

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/secured"
)

// A redirected application uses TLS, and checks the broker's name. Its messages get a producer id.
func TestRedirectWithTLS(t *testing.T) {
	kafka.RequireTools(t, missing())
	for _, broker := range []string{firstBroker, secondBroker} {
		t.Run(broker, func(t *testing.T) {
			host, _, _ := net.SplitHostPort(broker)
			authority := secured.NewAuthority(t)
			certFile, keyFile := authority.Issue(t, "broker", time.Now().Add(time.Hour), host)
			cert, err := tls.LoadX509KeyPair(certFile, keyFile)
			if err != nil {
				t.Fatal(err)
			}
			outside(t, func() {
				k, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.ListenFn(func(network, _ string) (net.Listener, error) {
					return tls.Listen(network, broker, &tls.Config{Certificates: []tls.Certificate{cert}})
				}))
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(k.Close)
			})
			g := startGate(t, []string{broker}, "127.0.0.1", "LISTEN_REDIRECTED=on", "LISTEN_TLS_CERT_FILE="+certFile, "LISTEN_TLS_KEY_FILE="+keyFile,
				"UPSTREAM_TLS=on", "UPSTREAM_TLS_CA_FILE="+authority.CAFile())
			mustRun(t, binary, "redirect", "--ports=9092,9094", fmt.Sprint("--to=", g.Port), "--user=0")
			t.Cleanup(func() { mustRun(t, binary, "redirect", "--remove") })
			trusted := x509.NewCertPool()
			trusted.AddCert(authority.Cert)
			app := eagerClient(t, broker, kgo.DisableIdempotentWrite(), kgo.ConsumeTopics("orders"), kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := dialAsApplication(ctx, network, addr)
				if err != nil {
					return nil, err
				}
				return tls.Client(conn, &tls.Config{RootCAs: trusted, ServerName: host}), nil
			}))
			sendNumber(t, app, "orders", 0)
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			if got := app.PollFetches(ctx).Records(); len(got) != 1 || got[0].ProducerID < 0 {
				t.Errorf("got %v, want one message with a producer id", got)
			}
			if got := brokersSeen(t, app); got[0] != broker {
				t.Errorf("the application sees the brokers at %v", got)
			}
		})
	}
}
