package upstream

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/config/certs"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/upstream/dial"
	"github.com/oncegate/oncegate/upstream/sasl"
)

const (
	user   = secured.User
	secret = secured.Secret
)

func saslKafka(t *testing.T, opts ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	opts = append(opts, kfake.EnableSASL())
	for _, m := range []sasl.Mechanism{sasl.Plain, sasl.ScramSHA256, sasl.ScramSHA512} {
		opts = append(opts, kfake.Superuser(string(m), user, secret))
	}
	return fake.Start(t, opts...)
}

// After the SASL login, the caller can send raw requests on the connection.
func TestSASL(t *testing.T) {
	t.Parallel()
	ca := secured.NewAuthority(t)
	plain := saslKafka(t).ListenAddrs()[0]
	tlsAddr := saslKafka(t, kfake.TLS(ca.Server(t))).ListenAddrs()[0]
	for _, m := range []sasl.Mechanism{sasl.Plain, sasl.ScramSHA256, sasl.ScramSHA512} {
		t.Run(string(m), func(t *testing.T) {
			cfg, _ := configFor(t, plain)
			cfg.SASL = sasl.Config{Mechanism: m, User: user, Password: sasl.FixedSecret(secret)}
			conn, err := connect(t, NewDialer(cfg), plain)
			if err != nil {
				t.Fatal(err)
			}
			if _, ok := conn.(*net.TCPConn); !ok {
				t.Errorf("Dial returned a %T where the session has no end", conn)
			}
			if n := fake.BrokersOver(t, conn); n != 1 {
				t.Errorf("%d brokers", n)
			}
			cfg.TLS = &certs.Files{CAFile: ca.CAFile()}
			conn, err = connect(t, NewDialer(cfg), tlsAddr)
			if err != nil {
				t.Fatal(err)
			}
			if n := fake.BrokersOver(t, conn); n != 1 {
				t.Errorf("%d brokers over TLS", n)
			}
		})
	}
}

// Every error names the step that failed and what to do. It contains no secret.
func TestSASLErrors(t *testing.T) {
	t.Parallel()
	const wrong = "not-the-password"
	kafka := saslKafka(t)
	plainOnly := answering(t, func(req *kmsg.SASLHandshakeRequest, resp *kmsg.SASLHandshakeResponse) {
		resp.ErrorCode, resp.SupportedMechanisms = wire.UnsupportedSASLMechanism, []string{"PLAIN", "GSSAPI"}
	}, nil)
	withoutSASL := answering(t, func(_ *kmsg.SASLHandshakeRequest, resp *kmsg.SASLHandshakeResponse) {
		resp.ErrorCode = wire.IllegalSASLState
	}, nil)
	// The worst case: a broker that repeats what it was sent.
	refusing := answering(t, nil, func(req *kmsg.SASLAuthenticateRequest, resp *kmsg.SASLAuthenticateResponse) {
		resp.ErrorCode = wire.SASLAuthenticationFailed
		resp.ErrorMessage = new("no, not with " + string(bytes.ReplaceAll(req.SASLAuthBytes, []byte{0}, []byte{' '})))
	})
	password := func(m sasl.Mechanism, pass string) sasl.Config {
		return sasl.Config{Mechanism: m, User: user, Password: sasl.FixedSecret(pass)}
	}
	for _, c := range []struct {
		name, addr string
		sasl       sasl.Config
		says       []string
	}{
		{"PLAIN, closed", kafka.ListenAddrs()[0], password(sasl.Plain, wrong), []string{"closed the connection while authenticating", "UPSTREAM_SASL_USER"}},
		{"SCRAM, closed", kafka.ListenAddrs()[0], password(sasl.ScramSHA256, wrong), []string{"closed the connection while authenticating"}},
		{"refused", refusing, password(sasl.Plain, wrong), []string{"refuses the credentials", "no, not with", "[redacted]"}},
		{"token refused", refusing, sasl.Config{Mechanism: sasl.OAuthBearer, Token: sasl.TokenFromCommand("echo " + wrong)}, []string{"refuses the credentials", "audience"}},
		{"not offered", plainOnly, password(sasl.ScramSHA512, wrong), []string{"does not offer", "UPSTREAM_SASL_MECHANISM", "PLAIN, GSSAPI"}},
		{"no SASL there", withoutSASL, password(sasl.Plain, wrong), []string{"asks for no SASL"}},
		{"no password", kafka.ListenAddrs()[0], sasl.Config{Mechanism: sasl.Plain, User: user}, []string{"UPSTREAM_SASL_PASSWORD_FILE"}},
		{"password file gone", kafka.ListenAddrs()[0], sasl.Config{Mechanism: sasl.Plain, User: user, Password: sasl.SecretFile("/nowhere/password")}, []string{"/nowhere/password"}},
		{"no token", kafka.ListenAddrs()[0], sasl.Config{Mechanism: sasl.OAuthBearer, Token: sasl.TokenFromFile("/nowhere/token")}, []string{"/nowhere/token"}},
		{"unknown mechanism", kafka.ListenAddrs()[0], sasl.Config{Mechanism: "DIGEST-MD5"}, []string{"SCRAM-SHA-512"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg, logs := configFor(t, c.addr)
			cfg.SASL = c.sasl
			_, err := connect(t, NewDialer(cfg), c.addr)
			var e *dial.Error
			if !errors.As(err, &e) || e.Step != dial.StepSASL || e.Mechanism != c.sasl.Mechanism {
				t.Fatalf("got %v", err)
			}
			cluster := NewCluster(cfg, NewDialer(cfg))
			defer cluster.close()
			learnt := cluster.refreshMetadata()
			if learnt == nil {
				t.Fatal("the brokers were learnt with wrong credentials")
			}
			cluster.recordResult(learnt)
			for _, err := range []error{err, learnt} {
				for _, want := range append(c.says, string(c.sasl.Mechanism)) {
					if !strings.Contains(err.Error(), want) {
						t.Errorf("%q does not say %q", err, want)
					}
				}
			}
			all := fmt.Sprintf("%v %+v %#v %v %v", err, err, e.Err, learnt, cfg)
			for _, entry := range logs.All() {
				fields, _ := json.Marshal(entry.ContextMap())
				all += entry.Message + string(fields)
			}
			if strings.Contains(all, wrong) {
				t.Errorf("the errors contain a secret: %s", all)
			}
		})
	}
}

// answering starts a broker and returns its address. handshake and auth change its answers.
// Without them it accepts every mechanism and all credentials.
func answering(t *testing.T, handshake func(*kmsg.SASLHandshakeRequest, *kmsg.SASLHandshakeResponse), auth func(*kmsg.SASLAuthenticateRequest, *kmsg.SASLAuthenticateResponse)) string {
	t.Helper()
	k := fake.Start(t)
	k.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		switch req := req.(type) {
		case *kmsg.SASLHandshakeRequest:
			resp := req.ResponseKind().(*kmsg.SASLHandshakeResponse)
			if handshake != nil {
				handshake(req, resp)
			}
			return resp, nil, true
		case *kmsg.SASLAuthenticateRequest:
			resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
			if auth != nil {
				auth(req, resp)
			}
			return resp, nil, true
		}
		return nil, nil, false
	})
	return k.ListenAddrs()[0]
}

// If a password changes in its file, the next connection uses the new one, and so does
// Cluster.
func TestPasswordFileIsRotated(t *testing.T) {
	t.Parallel()
	addr := saslKafka(t).ListenAddrs()[0]
	file := filepath.Join(t.TempDir(), "password")
	writeFile(t, file, "old\n")
	cfg, _ := configFor(t, addr)
	cfg.SASL = sasl.Config{Mechanism: sasl.ScramSHA512, User: user, Password: sasl.SecretFile(file)}
	d := NewDialer(cfg)
	cluster := NewCluster(cfg, d)
	defer cluster.close()
	if _, err := connect(t, d, addr); err == nil {
		t.Fatal("the old password works")
	}
	if err := cluster.refreshMetadata(); err == nil {
		t.Fatal("the old password works for the topology")
	}
	// A question that has read the old password must not get in the way.
	if _, _, err := cluster.LeaseProducerID(""); err == nil {
		t.Fatal("the old password works for a producer id")
	}
	writeFile(t, file, secret+"\n")
	conn, err := connect(t, d, addr)
	if err != nil {
		t.Fatal(err)
	}
	fake.BrokersOver(t, conn)
	if err := cluster.refreshMetadata(); err != nil {
		t.Fatal(err)
	}
}

// The broker says how long the authentication lasts (KIP-368), and closes the
// connection at the first request that comes later.
func TestSessionLifetime(t *testing.T) {
	t.Parallel()
	const lifetime = time.Hour
	k := saslKafka(t, sessionsLast(lifetime))
	addr := k.ListenAddrs()[0]
	for _, m := range []sasl.Mechanism{sasl.Plain, sasl.ScramSHA256} {
		cfg, _ := configFor(t, addr)
		cfg.SASL = sasl.Config{Mechanism: m, User: user, Password: sasl.FixedSecret(secret)}
		before := time.Now()
		conn, err := connect(t, NewDialer(cfg), addr)
		if err != nil {
			t.Fatal(err)
		}
		s, ok := conn.(*dial.Session)
		if !ok {
			t.Fatalf("%s: Dial returned a %T", m, conn)
		}
		if s.Ends.Before(before.Add(lifetime)) || s.Ends.After(time.Now().Add(lifetime)) {
			t.Errorf("%s: the session ends in %v, want %v", m, time.Until(s.Ends), lifetime)
		}
		if _, ok := s.Conn.(*net.TCPConn); !ok {
			t.Errorf("%s: the session holds a %T", m, s.Conn)
		}
		fake.BrokersOver(t, conn)
	}
}

func sessionsLast(lifetime time.Duration) kfake.Opt {
	return kfake.BrokerConfigs(map[string]string{"connections.max.reauth.ms": fmt.Sprint(lifetime.Milliseconds())})
}

// Cluster's own connections log in again, and stay open.
func TestLinksOutliveTheirSessions(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		const lifetime = time.Minute
		k := saslKafka(t, sessionsLast(lifetime))
		cfg, _ := configFor(t, k.ListenAddrs()...)
		cfg.SASL = sasl.Config{Mechanism: sasl.Plain, User: user, Password: sasl.FixedSecret(secret)}
		var logins atomic.Int32
		k.ControlKey(int16(kmsg.SASLAuthenticate), func(kmsg.Request) (kmsg.Response, error, bool) {
			k.KeepControl()
			logins.Add(1)
			return nil, nil, false
		})
		d := countDials(&cfg)
		cluster := NewCluster(cfg, NewDialer(cfg))
		defer cluster.close()
		for range 3 {
			if err := cluster.refreshMetadata(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(lifetime + time.Second)
		}
		if d.all.Load() != 1 || logins.Load() != 3 {
			t.Errorf("%d connections and %d logins for three sessions", d.all.Load(), logins.Load())
		}
	})
}

func TestOAuthBearer(t *testing.T) {
	fake.InBubble(t, func(t *testing.T) {
		got := make(chan string, 10)
		addr := answering(t, func(req *kmsg.SASLHandshakeRequest, resp *kmsg.SASLHandshakeResponse) {
			if req.Mechanism != "OAUTHBEARER" {
				resp.ErrorCode = wire.UnsupportedSASLMechanism
			}
		}, func(req *kmsg.SASLAuthenticateRequest, resp *kmsg.SASLAuthenticateResponse) {
			got <- string(req.SASLAuthBytes)
			resp.SessionLifetimeMillis = 60_000
		})
		file := filepath.Join(t.TempDir(), "token")
		writeFile(t, file, "token-1\n")
		cfg, _ := configFor(t, addr)
		cfg.SASL = sasl.Config{Mechanism: sasl.OAuthBearer, Token: sasl.TokenFromFile(file), Extensions: map[string]string{"logicalCluster": "lkc-1"}}
		d := NewDialer(cfg)
		for _, token := range []string{"token-1", "token-2"} {
			writeFile(t, file, token+"\n")
			conn, err := connect(t, d, addr)
			if err != nil {
				t.Fatal(err)
			}
			// RFC 7628, section 3.1, and KIP-342.
			if sent, want := <-got, "n,,\x01auth=Bearer "+token+"\x01logicalCluster=lkc-1\x01\x01"; sent != want {
				t.Errorf("sent %q, want %q", sent, want)
			}
			if s, ok := conn.(*dial.Session); !ok || time.Until(s.Ends) != time.Minute {
				t.Errorf("got %#v", conn)
			}
			fake.BrokersOver(t, conn)
		}
	})
}

// A token that a broker has refused is not used again, however long it is valid.
func TestRefusedTokenIsForgotten(t *testing.T) {
	t.Parallel()
	addr := answering(t, nil, func(req *kmsg.SASLAuthenticateRequest, resp *kmsg.SASLAuthenticateResponse) {
		if !bytes.Contains(req.SASLAuthBytes, []byte("token-2")) {
			resp.ErrorCode = wire.SASLAuthenticationFailed
		}
	})
	asked := 0
	cfg, _ := configFor(t, addr)
	cfg.SASL = sasl.Config{Mechanism: sasl.OAuthBearer, Token: func(context.Context) (string, time.Time, error) {
		asked++
		return fmt.Sprintf("token-%d", asked), time.Now().Add(time.Hour), nil
	}}
	d := NewDialer(cfg)
	if _, err := connect(t, d, addr); err == nil {
		t.Fatal("the first token was accepted")
	}
	for range 2 {
		if _, err := connect(t, d, addr); err != nil {
			t.Error(err)
		}
	}
	if asked != 2 {
		t.Errorf("asked for %d tokens, want 2", asked)
	}
}

// If Kerberos can't be used, the error names the reason, and nothing hangs.
func TestKerberosErrors(t *testing.T) {
	t.Parallel()
	addr := answering(t, nil, nil)
	dir := t.TempDir()
	conf := filepath.Join(dir, "krb5.conf")
	writeFile(t, conf, "[libdefaults]\ndefault_realm = TEST\n[realms]\nTEST = {\n kdc = "+fake.UnusedAddr(t)+"\n}\n")
	cfg, _ := configFor(t, addr)
	cfg.SASL = sasl.Config{Mechanism: sasl.GSSAPI, User: user, Password: sasl.FixedSecret(secret), Kerberos: sasl.Kerberos{Service: "kafka", Realm: "TEST", ConfigFile: conf}}
	_, err := connect(t, NewDialer(cfg), addr)
	var e *dial.Error
	if !errors.As(err, &e) || e.Mechanism != sasl.GSSAPI || strings.Contains(err.Error(), secret) {
		t.Errorf("no Kerberos server: %v", err)
	}
	cfg.SASL.Kerberos.ConfigFile = filepath.Join(dir, "none.conf")
	if _, err := connect(t, NewDialer(cfg), addr); err == nil || !strings.Contains(err.Error(), "none.conf") {
		t.Errorf("no krb5.conf: %v", err)
	}
	cfg.SASL.Kerberos = sasl.Kerberos{Service: "kafka"}
	if err := cfg.Check(); err == nil || !strings.Contains(err.Error(), "UPSTREAM_SASL_KERBEROS_REALM") {
		t.Errorf("no realm: %v", err)
	}
}
