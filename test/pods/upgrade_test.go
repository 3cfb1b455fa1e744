package pods

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/process"
)

// Once `helm upgrade --wait` has returned, each new pod gets the new sidecar. During the upgrade,
// none is refused or gets no sidecar. A producer runs through all of it, and is rolled out as
// docs/upgrading.md says.
func TestUpgrade(t *testing.T) {
	if testing.Short() {
		t.Skip("not in the short form")
	}
	load(t, filepath.Join(*earlier, "image.tar"))
	r := newRelease(t, "upgraded")
	oldTag := "image.tag=" + version(t, *earlier) + "-earlier"
	// Each revision has its own cluster, by which its sidecars are known.
	r.helm(t, "install", *earlier, oldTag, "upstream.brokers={first:9092}")
	s := newStage(t, "upgrade")
	awaitInjector(t, s.space)
	ours, control := s.protected(t, "ours"), s.control(t, "control")
	deploy(t, 1, ours, control)
	loseAnswers(t, ours, control)

	api := startAPI(t)
	awaitOldInjectors := func() {
		until(t, "the old injectors have gone", func() bool {
			sidecars := r.get(t, "{.items[*].metadata.annotations.checksum/sidecar}", "pods", "--selector", "app.kubernetes.io/component=injector")
			first, _, _ := strings.Cut(sidecars, " ")
			return strings.TrimSpace(strings.ReplaceAll(sidecars, first, "")) == ""
		})
	}
	expectNew := func(name, broker string, change func()) {
		t.Helper()
		stop := api.keepCreating(s.space)
		change()
		changed := time.Now()
		awaitOldInjectors()
		time.Sleep(2 * time.Second) // for some more pods
		all, later, old := stop(), 0, 0
		var slowest time.Duration
		for _, a := range all {
			slowest = max(slowest, a.took)
			switch {
			case a.err != nil:
				t.Errorf("%s: a pod was refused: %v", name, a.err)
			case !strings.Contains(a.pod, "UPSTREAM_BROKERS"):
				t.Errorf("%s: a pod got no sidecar: %s", name, a.pod)
			case a.asked.After(changed):
				later++
				if !strings.Contains(a.pod, broker) {
					old++
				}
			}
		}
		t.Logf("%s: %d pods were created, %d of them after the change; %d of these got the old sidecar; the slowest took %v",
			name, len(all), later, old, slowest.Round(time.Millisecond))
		if later == 0 || old > 0 {
			t.Fail()
		}
	}
	expectNew("from the earlier release", "second:9092", func() { r.helm(t, "upgrade", *current, "upstream.brokers={second:9092}") })

	must(t, s.kubectl("rollout", "restart", "deployment", ours.name))
	s.awaitRollout(t, ours.name)
	until(t, "only a pod with the new image runs", func() bool {
		return ours.pods(t, ".spec.initContainers[*].image") == "registry.example.com/oncegate:"+version(t, *current)
	})
	loseAnswers(t, ours, control)
	end(t, ours, control)
	ours.expectOnce(t)
	control.expectDuplicates(t)

	rollBack := func(revision string) {
		must(t, command("helm", "rollback", "oncegate", revision, "--namespace", string(r.space), "--wait", "--timeout", patience.String()))
	}
	expectNew("another setting", "third:9092", func() { r.helm(t, "upgrade", *current, "upstream.brokers={third:9092}") })
	// An injector of the earlier release can't be asked first. A change to it is only complete
	// when the others have gone.
	expectNew("to one replica with the earlier image", "fourth:9092", func() {
		r.helm(t, "upgrade", *current, oldTag, "injector.replicas=1", "upstream.brokers={fourth:9092}")
		awaitOldInjectors()
	})
	expectNew("a rollback", "second:9092", func() { rollBack("2") })
	expectNew("a rollback to the earlier release", "first:9092", func() {
		rollBack("1")
		awaitOldInjectors()
	})
}

// version returns the version of the chart in a folder of run.sh.
func version(t *testing.T, folder string) string {
	t.Helper()
	return strings.TrimSpace(must(t, command("sed", "-n", "s/^version: //p", filepath.Join(folder, "charts/oncegate/Chart.yaml"))))
}

// api is the URL of a proxy for the API server. kubectl takes too long to start for a race.
type api string

func startAPI(t *testing.T) api {
	t.Helper()
	c := command("kubectl", "proxy", "--port=0")
	out, err := c.StdoutPipe()
	check(t, err)
	p, err := process.Start(c)
	check(t, err)
	t.Cleanup(p.Kill)
	line, err := bufio.NewReader(out).ReadString('\n')
	check(t, err)
	words := strings.Fields(line)
	return api("http://" + words[len(words)-1])
}

// admission is a pod as the API server would store it.
type admission struct {
	asked time.Time
	took  time.Duration
	pod   string
	err   error
}

// keepCreating creates pods in a dry run, until stop is called. They ask for a sidecar.
func (a api) keepCreating(s space) (stop func() []admission) {
	pod, _ := json.Marshal(bare(workload{annotations: object{"oncegate.io/inject": "true"}}))
	stopped, result := make(chan struct{}), make(chan []admission)
	go func() {
		var all []admission
		for range 10000 {
			one := admission{asked: time.Now()}
			one.pod, one.err = a.post("/api/v1/namespaces/"+string(s)+"/pods?dryRun=All", pod)
			one.took = time.Since(one.asked)
			all = append(all, one)
			select {
			case <-stopped:
				result <- all
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
		result <- all
	}()
	return func() []admission {
		close(stopped)
		return <-result
	}
}

func (a api) post(path string, body []byte) (string, error) {
	r, err := http.Post(string(a)+path, "application/json", bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err == nil && r.StatusCode != http.StatusCreated {
		err = fmt.Errorf("%s: %s", r.Status, text)
	}
	return string(text), err
}
