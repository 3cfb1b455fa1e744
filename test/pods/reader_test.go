package pods

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/secured"
	"github.com/oncegate/oncegate/test/kit/tap"
)

// reader has what examples/payments/README.md expects of its reader: three brokers with TLS, logins and ACLs,
// Kafka's tools, and a folder with ca.pem and admin.properties.
type reader struct {
	dir       string
	kafka     *kafka.Cluster
	addresses []string // at which pods reach the brokers
}

const scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule"

func newReader(t *testing.T) *reader {
	t.Helper()
	r := &reader{dir: t.TempDir()}
	ca := secured.NewAuthority(t)
	r.write(t, "ca.pem", readFile(t, ca.CAFile()))
	cert, key := ca.Issue(t, "kafka", time.Now().Add(time.Hour), host)
	r.startKafka(t, r.write(t, "keystore.pem", readFile(t, key)+readFile(t, cert)))

	for _, user := range []string{"admin", "payments"} {
		secured.SetScram(t, r.kafka, kadm.ScramSha512, user, secured.Secret)
	}
	r.write(t, "admin.properties", fmt.Sprintf(`security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=ca.pem
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=%s required username="admin" password=%q;
`, scramModule, secured.Secret))
	for name, class := range map[string]string{"kafka-topics.sh": "TopicCommand", "kafka-acls.sh": "AclCommand"} {
		java := r.kafka.Java("org.apache.kafka.tools." + class).Args
		r.write(t, name, "#!/bin/sh\nexec '"+strings.Join(java, "' '")+`' "$@"`+"\n")
	}
	return r
}

// startKafka runs the brokers on this machine. Pods reach only the listener that asks for a login.
func (r *reader) startKafka(t *testing.T, keystore string) {
	t.Helper()
	var listeners []net.Listener
	for range 3 {
		l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
		check(t, err)
		listeners = append(listeners, l)
		r.addresses = append(r.addresses, l.Addr().String())
	}
	r.kafka = kafka.Start(t, kafka.Options{
		Version: kafka.V44, Brokers: len(listeners), Advertised: r.addresses,
		Listeners: map[string]string{kafka.Faulty: "SASL_SSL"},
		Config: map[string]string{
			"ssl.keystore.type":     "PEM",
			"ssl.keystore.location": keystore,
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users":           "User:ANONYMOUS;User:admin",

			"listener.name.faulty.sasl.enabled.mechanisms":        "SCRAM-SHA-512",
			"listener.name.faulty.scram-sha-512.sasl.jaas.config": scramModule + " required;",

			// Kafka's own defaults, so that an election takes as long as the reader's.
			"broker.session.timeout.ms":    "9000",
			"broker.heartbeat.interval.ms": "2000",
			"replica.lag.time.max.ms":      "30000",
		},
	})
	for i, target := range r.kafka.Addrs(kafka.Faulty) {
		tap.Serve(t, listeners[i], func() (net.Conn, error) { return net.Dial("tcp", target) }, tap.Join)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	return string(text)
}

// write saves a file or a script in the reader's folder, and returns its path.
func (r *reader) write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(r.dir, name)
	check(t, os.WriteFile(path, []byte(text), 0o700))
	return path
}

// shell returns the command that runs a script of the page, with the reader's brokers put in.
func (r *reader) shell(script string) *exec.Cmd {
	script = strings.NewReplacer("kafka-1.kafka:9093", r.addresses[0], "kafka-2.kafka:9093", r.addresses[1]).Replace(script)
	c := command("timeout", fmt.Sprint(2*patience.Seconds()), "bash", "-ec", script)
	c.Dir = r.dir
	c.Env = append(c.Env, "PATH="+r.dir+":"+os.Getenv("PATH"))
	return c
}

// run runs a script that must succeed. It logs and returns what the script prints.
func (r *reader) run(t *testing.T, script string) string {
	t.Helper()
	out, err := try(r.shell(script))
	t.Logf("%s\n%s", strings.TrimSpace(script), out)
	check(t, err)
	return out
}

// stored returns the number of messages in a topic.
func (r *reader) stored(t *testing.T, topic string) (n int64) {
	t.Helper()
	until(t, "each partition of "+topic+" has a leader", func() bool {
		ends, err := r.kafka.Admin().ListEndOffsets(t.Context(), topic)
		n = 0
		ends.Each(func(end kadm.ListedOffset) { n += end.Offset })
		return err == nil && ends.Error() == nil
	})
	return n
}

// provideVolume gives a cluster without a StorageClass a default one, with one volume.
func provideVolume(t *testing.T) {
	t.Helper()
	s := space("default")
	if s.get(t, "{.items[*].metadata.name}", "storageclass") != "" {
		return
	}
	const name = "oncegate-test"
	t.Cleanup(func() {
		must(t, s.kubectl("delete", "storageclass,persistentvolume", name, "--ignore-not-found", "--wait=false"))
	})
	must(t, s.create(object{
		"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
		"metadata": object{"name": name, "annotations": object{"storageclass.kubernetes.io/is-default-class": "true"}},
	}))
	must(t, s.create(manifest("v1", "PersistentVolume", name, object{
		"storageClassName": name, "accessModes": []string{"ReadWriteOnce"}, "capacity": object{"storage": "10Gi"},
		"hostPath": object{"path": fmt.Sprintf("/var/lib/%s-%d", name, time.Now().Unix()), "type": "DirectoryOrCreate"},
	})))
}
