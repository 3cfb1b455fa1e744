package pods

import (
	"bufio"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/secured"
)

const payments space = "payments"

// TestPayments follows steps 1 to 4 of examples/payments/README.md, with a private CA. The manifest,
// the commands and the expected counts are read from that folder.
//
// The node reaches no public registry, so the images of Valkey and kcat are made of this machine's programs.
func TestPayments(t *testing.T) {
	if testing.Short() {
		t.Skip("not in the short form")
	}
	e := readExample(t)
	install := publish(t, e.install)
	valkey, err := redis.Valkey.Program()
	check(t, err)
	borrow(t, "valkey/valkey:9.1", valkey, "rm")
	borrow(t, "edenhill/kcat:1.7.1", "kcat", "sh", "seq", "date", "sleep")
	provideVolume(t)
	r := newReader(t)

	chart := release{"oncegate"}
	for _, s := range []space{chart.space, payments} {
		if must(t, s.kubectl("get", "namespace", string(s), "--ignore-not-found")) != "" {
			t.Fatalf("the namespace %s exists, so this cluster is not only for tests", s)
		}
		s.removeAfter(t)
	}
	chart.uninstallAfter(t)
	install.allowPulls(t, chart.space)
	r.run(t, install.script)
	for _, script := range e.prepare {
		r.run(t, script)
	}
	install.allowPulls(t, payments)
	r.write(t, "payments.yaml", e.manifests[0])
	verdict := r.run(t, e.apply)
	if strings.Contains(verdict, "there are no records in drill") { // the page says to repeat the check then
		until(t, "a payment is stored", func() bool { return r.stored(t, "drill") > 0 })
		lines := slices.Collect(strings.Lines(e.apply))
		verdict = r.run(t, lines[len(lines)-1])
	}
	if !regexp.MustCompile(`(?m)^Ready\b`).MatchString(verdict) {
		t.Error(`the check does not say "Ready"`)
	}
	r.drill(t, e, 1)
	r.run(t, e.emptyStore)
	r.count(t, e, 1, 5000)
	r.openStatusPage(t, e.forward, e.page)

	old := paymentPods(t)
	r.write(t, "payments.yaml", e.manifests[1])
	r.run(t, "kubectl apply -f payments.yaml")
	until(t, "the old pods are gone", func() bool {
		return !slices.ContainsFunc(paymentPods(t), func(pod string) bool { return slices.Contains(old, pod) })
	})
	r.drill(t, e, 2)
}

// drill kills a pod and a broker while the pods send, and counts. round begins at 1.
func (r *reader) drill(t *testing.T, e example, round int64) {
	t.Helper()
	before := r.stored(t, "drill")
	until(t, "payments are stored", func() bool { return r.stored(t, "drill") >= before+20 })

	r.run(t, e.killPod)
	r.kafka.Broker(1).Kill()
	if r.finished(e) > 0 {
		t.Fatal("a pod has finished before the kills, so the drill proves nothing")
	}
	check(t, r.kafka.Broker(1).Start())
	r.count(t, e, round, round*2000+(round-1)*3000)
}

// finished returns how many pods have sent all payments.
func (r *reader) finished(e example) int {
	logs, _, _ := strings.Cut(e.count, "\n")
	out, _ := try(r.shell(logs)) // it fails while a pod starts
	return strings.Count(out, "sent all payments")
}

// count waits for the pods, and counts. They must have sent more than so many repeats.
func (r *reader) count(t *testing.T, e example, round, repeats int64) {
	t.Helper()
	_, audit, _ := strings.Cut(e.count, "\n")
	// The pods may take long on a busy machine, but they must go on.
	handled := func() int64 { return r.stored(t, "drill") + r.stored(t, "drill-skipped") }
	for r.finished(e) < 3 {
		goal := handled() + 100
		until(t, "the pods go on", func() bool { return handled() >= goal || r.finished(e) == 3 })
	}
	want := e.records[round-1]
	if out := r.run(t, audit); !strings.Contains(out, want+",") || !strings.Contains(out, "Nothing found") {
		t.Errorf(`the audit does not report %q and "Nothing found"`, want)
	}

	// The dead letters are the control: Kafka alone would have stored them in the topic.
	stored, skipped := r.stored(t, "drill"), r.stored(t, "drill-skipped")
	t.Logf("after round %d: %d payments stored, %d repeats skipped", round, stored, skipped)
	if stored != round*1000 || skipped <= repeats {
		t.Errorf("want %d stored, and more than %d skipped", round*1000, repeats)
	}
}

// openStatusPage runs the command that forwards a port, and loads the page behind it.
func (r *reader) openStatusPage(t *testing.T, forward, url string) {
	t.Helper()
	c := r.shell(forward)
	out, err := c.StdoutPipe()
	check(t, err)
	check(t, c.Start())
	defer c.Wait()
	defer c.Process.Signal(syscall.SIGTERM)
	if line, _ := bufio.NewReader(out).ReadString('\n'); !strings.HasPrefix(line, "Forwarding from") {
		t.Fatalf("%s prints %q", forward, line)
	}
	page, err := (&http.Client{Timeout: patience}).Get(url)
	check(t, err)
	defer page.Body.Close()
	if page.StatusCode != http.StatusOK {
		t.Errorf("%s answers %s", url, page.Status)
	}
}

func paymentPods(t *testing.T) []string {
	t.Helper()
	return strings.Fields(payments.get(t, "{.items[*].metadata.name}", "pods", "--selector", "app=payments"))
}

// borrow gives the nodes an image with programs of this machine.
func borrow(t *testing.T, image string, programs ...string) {
	t.Helper()
	kafka.RequireTools(t, kafka.Tool(programs[0]))
	archive := filepath.Join(t.TempDir(), "image.tar")
	must(t, command("./borrow.sh", append([]string{image, archive}, programs...)...))
	loadImage(t, archive)
}

// example is what the test takes from examples/payments.
type example struct {
	install               string   // the two commands
	prepare               []string // the other commands before the manifest
	apply, killPod, count string   // commands, too
	emptyStore            string
	forward, page         string // a command, and the address that it opens
	// The drill has two rounds.
	manifests, records [2]string
}

func readExample(t *testing.T) (e example) {
	t.Helper()
	install := readStep(t, "1. Install Oncegate", 1)
	topics := readStep(t, "2. Create the topics and the ACLs", 1)
	apply := readStep(t, "3. Apply the manifest", 1)
	drill := readStep(t, "4. Run the drill", 3)
	e.install = install.blocks[0]
	e.prepare = []string{
		topics.blocks[0],
		apply.quoted(t, "kubectl create namespace"),
		apply.quoted(t, "kubectl create secret"),
	}
	e.apply = apply.blocks[0]
	// The page allows to kill a broker's process instead of its pod.
	e.killPod = without(t, drill.blocks[0], "kubectl delete pod -n kafka ")
	e.count, e.emptyStore = drill.blocks[1], drill.blocks[2]
	e.forward = drill.quoted(t, "kubectl port-forward")
	e.page = drill.quoted(t, "http://localhost")
	e.records = [2]string{drill.quoted(t, "records: 1000"), drill.quoted(t, "records: 2000")}

	const indent = "\n        "
	const inject = indent + `oncegate.io/inject: "true"`
	text := readFile(t, "../../examples/payments/payments.yaml")
	text = replace(t, text, "the-password-of-the-kafka-user", secured.Secret)
	text = replace(t, text, "sleep 0.2", "sleep 0.02") // a reader needs more time to type the commands
	text = replace(t, text, inject, inject+indent+apply.quoted(t, "oncegate.io/files")+indent+apply.quoted(t, "oncegate.io/env.UPSTREAM_TLS_CA_FILE"))
	e.manifests = [2]string{text, replace(t, text, drill.quoted(t, "pay-"), "again-")}
	return e
}

// step is a section of examples/payments/README.md.
type step struct {
	text   string
	blocks []string
}

// readStep returns a section, which must have n code blocks.
func readStep(t *testing.T, heading string, n int) step {
	t.Helper()
	s := step{text: section(t, "examples/payments/README.md", heading)}
	s.blocks = blocks(s.text)
	if len(s.blocks) != n {
		t.Fatalf("%q has %d code blocks, and this test knows %d", heading, len(s.blocks), n)
	}
	return s
}

// quoted returns the first code in a sentence that begins with prefix.
func (s step) quoted(t *testing.T, prefix string) string {
	t.Helper()
	m := regexp.MustCompile(" `(" + regexp.QuoteMeta(prefix) + "[^`]*)`").FindStringSubmatch(s.text)
	if m == nil {
		t.Fatalf("the page no longer has `%s…`", prefix)
	}
	return m[1]
}

// replace exchanges an example of the page for the test's own value.
func replace(t *testing.T, text, example, own string) string {
	t.Helper()
	if !strings.Contains(text, example) {
		t.Fatalf("there is no %s in\n%s", example, text)
	}
	return strings.ReplaceAll(text, example, own)
}

// without returns a script without the lines that begin with prefix. There must be some.
func without(t *testing.T, script, prefix string) string {
	t.Helper()
	rest := regexp.MustCompile("(?m)^"+regexp.QuoteMeta(prefix)+".*\n").ReplaceAllString(script, "")
	if rest == script {
		t.Fatalf("no line begins with %q in\n%s", prefix, script)
	}
	return rest
}
