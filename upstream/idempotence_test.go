package upstream

import (
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/test/kit/fake"
)

// An idempotent client works unchanged with brokers that have no idempotence, whether they say so or
// only refuse the request.
func TestEmulate(t *testing.T) {
	t.Parallel()
	old := kversion.V2_6_0()
	old.SetMaxKeyVersion(int16(kmsg.InitProducerID), -1)
	for name, opts := range map[string][]kfake.Opt{"refused": nil, "unknown": {kfake.MaxVersions(old)}} {
		t.Run(name, func(t *testing.T) {
			k := fake.StartPlain(t, opts...)
			cfg, logs := configFor(t, k.ListenAddrs()...)
			cfg.Idempotence = AskBrokers
			client := fake.Through(t, NewDialer(cfg).Dial, k)
			for _, value := range []string{"a", "b", "c"} {
				if err := client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			if got := fake.Stored(t, k); got != "a b c" {
				t.Errorf("stored %q", got)
			}
			if logs.FilterMessageSnippet("the brokers have no idempotence").Len() != 1 {
				t.Error("the log doesn't say that Oncegate checks sequences")
			}
		})
	}
}

// A broker with idempotence is left alone.
func TestDontEmulate(t *testing.T) {
	t.Parallel()
	k := fake.Start(t)
	cfg, _ := configFor(t, k.ListenAddrs()...)
	cfg.Idempotence = AskBrokers
	d := NewDialer(cfg)
	conn, err := connect(t, d, k.ListenAddrs()[0])
	if _, ok := conn.(*net.TCPConn); err != nil || !ok || d.Emulates() {
		t.Errorf("a %T, %v, %v", conn, err, d.Emulates())
	}
}

// A broker that closes the connection may only be stopping. That doesn't prove that it has no
// idempotence. A controller takes no messages, so it proves nothing either.
func TestEmulateOnlyOnProof(t *testing.T) {
	t.Parallel()
	k := fake.Start(t)
	k.ControlKey(int16(kmsg.InitProducerID), func(kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		return nil, errors.New("stopping"), true
	})
	cfg, _ := configFor(t, k.ListenAddrs()...)
	cfg.Idempotence = AskBrokers
	d := NewDialer(cfg)
	if _, err := connect(t, d, k.ListenAddrs()[0]); err != nil || d.Emulates() {
		t.Errorf("a broker that closes the connection: %v, %v", err, d.Emulates())
	}
	controller := kversion.V2_6_0()
	controller.SetMaxKeyVersion(int16(kmsg.InitProducerID), -1)
	controller.SetMaxKeyVersion(int16(kmsg.Produce), -1)
	other := fake.Start(t, kfake.MaxVersions(controller))
	d = NewDialer(cfg)
	if _, err := connect(t, d, other.ListenAddrs()[0]); err == nil || !strings.Contains(err.Error(), "controller") || d.Emulates() {
		t.Errorf("a controller: %v, %v", err, d.Emulates())
	}
}

// Without idempotence in the brokers, Oncegate's own producer ids come from the stand-in, which
// knows them by being odd.
func TestLeaseFromTheStandIn(t *testing.T) {
	t.Parallel()
	cfg := Config{Idempotence: ByOncegate}
	d := NewDialer(cfg)
	id, _, err := NewCluster(cfg, d).LeaseProducerID("")
	if err != nil || id%2 != 1 || d.EmulatorMayMissRetry(id) || !d.EmulatorMayMissRetry(7) {
		t.Errorf("id %d, %v; searches by time: %t, and for an unknown id: %t", id, err, d.EmulatorMayMissRetry(id), d.EmulatorMayMissRetry(7))
	}
}
