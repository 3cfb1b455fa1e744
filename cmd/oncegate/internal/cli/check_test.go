package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/check"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/docs"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// checkFile returns the file with the output of an example.
func checkFile(example string) string {
	return "testdata/check/" + strings.NewReplacer(", ", "-", " ", "-").Replace(strings.ToLower(example)) + ".txt"
}

// checked runs 'oncegate check kafka' and compares what it prints with checkFile. named says
// how the file names the addresses.
func checked(t *testing.T, example string, code int, named ...string) string {
	t.Helper()
	var stdout, stderr strings.Builder
	if got := clitest.Run(t, []string{"check", "kafka"}, &stdout, &stderr); got != code || stderr.Len() > 0 {
		t.Errorf("exit code %d, want %d; %s\n%s", got, code, stderr.String(), stdout.String())
	}
	text := strings.NewReplacer(named...).Replace(stdout.String())
	docs.CheckFile(t, checkFile(example), text, *update, "go test ./cmd/oncegate/internal/cli -run "+t.Name()+" -update")
	return text
}

func TestCheckKafka(t *testing.T) {
	t.Parallel()
	t.Run("no idempotence", func(t *testing.T) {
		versions := kversion.V3_9_0()
		for _, key := range []kmsg.Key{kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.EndTxn} {
			versions.SetMaxKeyVersion(int16(key), -1)
		}
		_, names := clitest.Cluster(t, kfake.MaxVersions(versions))
		checked(t, "no idempotence", 0, names...)
	})
	t.Run("no login, old Kafka", func(t *testing.T) {
		_, names := clitest.Cluster(t, kfake.MaxVersions(kversion.V2_7_0()), kfake.EnableSASL())
		checked(t, "no login, old Kafka", 0, names...)
	})
	t.Run("wrong port", func(t *testing.T) {
		port, err := kafka.FreePorts(1)
		if err != nil {
			t.Fatal(err)
		}
		addr := fmt.Sprintf("127.0.0.1:%d", port)
		clitest.SetWithPorts(t, "UPSTREAM_BROKERS="+addr)
		checked(t, "wrong port", 1, addr, "kafka-1:9093")
	})
	t.Run("one broker unreachable", func(t *testing.T) {
		var listeners []net.Listener
		_, names := clitest.Cluster(t, kfake.ListenFn(func(network, addr string) (net.Listener, error) {
			l, err := net.Listen(network, addr)
			listeners = append(listeners, l)
			return l, err
		}))
		listeners[2].Close()
		checked(t, "one broker unreachable", 1, names...)
	})
	t.Run("Oncegate", func(t *testing.T) {
		first, err := kafka.FreePorts(4)
		if err != nil {
			t.Fatal(err)
		}
		addr := fmt.Sprintf("127.0.0.1:%d", first)
		// Its upstream is itself, so it never gets an answer.
		clitest.SetWithPorts(t, "LISTEN_ADDRESS="+addr, "BROKER_LISTEN_COUNT=2", fmt.Sprintf("ADMIN_ADDRESS=127.0.0.1:%d", first+3), "UPSTREAM_BROKERS="+addr)
		ctx, end := context.WithCancel(t.Context())
		ended := make(chan int, 1)
		var log strings.Builder
		go func() { ended <- Run(ctx, clitest.Environ(t), nil, io.Discard, &log) }()
		defer func() {
			end()
			if code := <-ended; code != 0 {
				t.Errorf("code %d\n%s", code, log.String())
			}
		}()
		wait.Until(t, "it listens", func() bool {
			conn, err := net.Dial("tcp", clitest.Environ(t).Get("ADMIN_ADDRESS")) // it is the last to open
			if err == nil {
				conn.Close()
			}
			return err == nil
		})
		checked(t, "Oncegate", 1, addr, "oncegate:9092")
	})
}

// checkJSON runs 'oncegate check kafka --json'.
func checkJSON(t *testing.T) (r check.Report) {
	t.Helper()
	var stdout, stderr strings.Builder
	code := clitest.Run(t, []string{"check", "kafka", "--json"}, &stdout, &stderr)
	if err := json.Unmarshal([]byte(stdout.String()), &r); err != nil || (code == 0) != r.Ready {
		t.Fatalf("%v, exit code %d\n%s%s", err, code, stdout.String(), stderr.String())
	}
	return r
}

// A bootstrap address that Kafka doesn't give to clients may fail. A broker that was just started
// gives no producer id at first.
func TestCheckIsPatient(t *testing.T) {
	t.Parallel()
	k, _ := clitest.Cluster(t)
	var asked atomic.Int32
	k.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		n := asked.Add(1)
		resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code
		if n%2 == 0 { // as the first releases of Kafka 3 say
			resp.ErrorCode = kerr.RequestTimedOut.Code
		}
		return resp, nil, n < 5
	})
	clitest.Set(t, "UPSTREAM_BROKERS=127.0.0.1:1,"+k.ListenAddrs()[0])
	r := checkJSON(t)
	if !r.Ready || len(r.Warnings) != 1 || !strings.HasPrefix(r.Warnings[0].Text, "127.0.0.1:1 can't be used") || r.Cluster.ProducerIDs != check.Yes {
		t.Errorf("%+v\n%v", r, &r)
	}
}

// Brokers can differ while a cluster is being upgraded.
func TestCheckAsksEachBroker(t *testing.T) {
	t.Parallel()
	k, _ := clitest.Cluster(t)
	k.ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		switch k.CurrentNode() {
		case 0:
			return nil, errors.New("unknown request"), true // which closes the connection
		case 1:
			resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
			resp.ErrorCode = kerr.CoordinatorNotAvailable.Code
			return resp, nil, true
		}
		return nil, nil, false
	})
	r := checkJSON(t)
	if len(r.Problems) != 2 || r.Cluster.Idempotence != check.Partly ||
		!strings.Contains(r.Problems[0].Text, "broker 1 ") || !strings.Contains(r.Problems[0].Text, "COORDINATOR_NOT_AVAILABLE") ||
		!strings.HasPrefix(r.Problems[1].Text, "1 of 2 brokers have no idempotence") {
		t.Errorf("%+v\n%v", r, &r)
	}
}

func TestCheckFindsTwoClusters(t *testing.T) {
	t.Parallel()
	one, _ := clitest.Cluster(t)
	other, _ := clitest.Cluster(t, kfake.ClusterID("another"))
	clitest.Set(t, "UPSTREAM_BROKERS="+one.ListenAddrs()[0]+","+other.ListenAddrs()[0])
	if r := checkJSON(t); len(r.Problems) != 1 || !strings.Contains(r.Problems[0].Text, other.ListenAddrs()[0]+" leads to another") {
		t.Errorf("%+v", r)
	}
}

// All faults of the settings are found at once, also those in files and ports.
func TestCheckFindsWrongSettings(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("no colon"), 0o600); err != nil {
		t.Fatal(err)
	}
	k, _ := clitest.Cluster(t)
	for _, c := range []struct {
		set  []string
		want []string // one for each problem and warning
	}{
		{[]string{"UPSTREAM_BROKERS=", "LOG_LEVEL=loud", "UPSTREAM_BROKER=kafka:9092"}, []string{"LOG_LEVEL=", "UPSTREAM_BROKERS is not set", "did you mean UPSTREAM_BROKERS?"}},
		{[]string{"LISTEN_SASL_FILE=" + file, "LISTEN_TLS_CERT_FILE=" + file, "LISTEN_TLS_KEY_FILE=" + file, "UPSTREAM_TLS=on", "UPSTREAM_TLS_CA_FILE=" + file},
			[]string{"UPSTREAM_TLS_CA_FILE", "LISTEN_TLS", "LISTEN_SASL_FILE"}},
		{[]string{"STAMP=off"}, []string{"STAMP is off"}},
		{[]string{"IDEMPOTENCY_KEYS=ord*,payments,!orders key enforce; ord*,!orders header:id observe"}, []string{"rule 2: it is never used"}},
		{[]string{"IDEMPOTENCY_KEYS=ord*,!orders header:id enforce"}, []string{"the rule for ord*,!orders applies to none"}},
		{[]string{"IDEMPOTENCY_KEYS=orders, payments key enforce", "IDEMPOTENCY_DELIVERY_HEADERS=a;b"}, []string{"IDEMPOTENCY_DELIVERY_HEADERS=", "without spaces"}},
		{[]string{"LISTEN_ADDRESS=" + k.ListenAddrs()[0]}, []string{"address already in use"}},
	} {
		t.Run(c.want[0], func(t *testing.T) {
			clitest.SetWithPorts(t, c.set...)
			r := checkJSON(t)
			found := append(r.Problems, r.Warnings...)
			for i, want := range c.want {
				if len(found) != len(c.want) || !strings.Contains(found[i].Text, want) {
					t.Fatalf("found %q, want %q", found, c.want)
				}
			}
		})
	}
}

func TestCheckNamesAKernelThatDoesNotTell(t *testing.T) {
	t.Parallel()
	r := check.New()
	if checkStamps(true, errors.New("no SIOCOUTQ"), r); !r.Ready || len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0].Do, "gVisor") {
		t.Errorf("%+v", r)
	}
}

// Real Kafka tells its version, its rights and who it refuses.
func TestCheckRealKafka_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	const sasl, user, password = "SASL", "oncegate", "tr0ub4dor&3"
	k := kafka.Start(t, kafka.Options{
		Version: kafka.V44, Brokers: 2, Listeners: map[string]string{sasl: "SASL_PLAINTEXT"},
		Config: map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
			"listener.name.sasl.sasl.enabled.mechanisms":        "SCRAM-SHA-256",
			"listener.name.sasl.scram-sha-256.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
		},
	})
	secured.SetScram(t, k, kadm.ScramSha256, user, password)
	k.CreateTopic(t, "orders", 1, nil)
	k.CreateTopic(t, "payments", 1, nil)
	var names []string
	for i, b := range k.Brokers() {
		names = append(names, b.Addr(kafka.Direct), fmt.Sprintf("kafka-%d:9092", i+1), b.Addr(sasl), fmt.Sprintf("kafka-%d:9094", i+1))
	}
	plain := "UPSTREAM_BROKERS=" + strings.Join(k.Bootstrap(), ",")
	login := []string{"UPSTREAM_BROKERS=" + strings.Join(k.Addrs(sasl), ","), "UPSTREAM_SASL_MECHANISM=SCRAM-SHA-256", "UPSTREAM_SASL_USER=" + user, "UPSTREAM_SASL_PASSWORD=" + password}
	t.Run("good", func(t *testing.T) {
		clitest.SetWithPorts(t, plain)
		checked(t, "good", 0, names...)
	})
	t.Run("TLS on a plaintext port", func(t *testing.T) {
		clitest.SetWithPorts(t, plain, "UPSTREAM_TLS=on")
		checked(t, "TLS on a plaintext port", 1, names...)
	})
	t.Run("no login", func(t *testing.T) {
		clitest.SetWithPorts(t, login[0])
		checked(t, "no login", 0, names...)
	})
	t.Run("wrong password", func(t *testing.T) {
		clitest.SetWithPorts(t, append(login, "UPSTREAM_SASL_PASSWORD=wrong")...)
		checked(t, "wrong password", 1, names...)
	})
	t.Run("no ACL", func(t *testing.T) {
		clitest.SetWithPorts(t, login...)
		checked(t, "no ACL", 1, names...)
	})
	t.Run("no right to read", func(t *testing.T) {
		acl := kadm.NewACLs().Topics("payments").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite).Allow("User:" + user).AllowHosts()
		if _, err := k.Admin().CreateACLs(t.Context(), acl); err != nil {
			t.Fatal(err)
		}
		clitest.SetWithPorts(t, login...)
		checked(t, "no right to read", 0, names...)
	})
	t.Run("short retention", func(t *testing.T) {
		short := "3600000"
		if _, err := k.Admin().AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: &short}}, "payments"); err != nil {
			t.Fatal(err)
		}
		clitest.SetWithPorts(t, plain, "IDEMPOTENCY_KEYS=* header:idempotency-key enforce")
		checked(t, "short retention", 0, names...)
	})
}
