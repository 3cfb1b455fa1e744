package alerts

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/process"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// alertmanager is a real server with the manual's route. That leads to the receiver pager, and all else to others.
type alertmanager struct {
	addr string

	mu       sync.Mutex
	received map[[2]string][]string // the names of alerts, by receiver and namespace
}

// manualRoute returns the route in docs/kubernetes.md.
func manualRoute(t *testing.T) object {
	page, err := os.ReadFile("../../docs/kubernetes.md")
	must(t, err)
	block := regexp.MustCompile("(?s)```yaml\n(route:.*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatal("the manual has no route")
	}
	var settings struct{ Route object }
	must(t, yaml.Unmarshal(block[1], &settings))
	return settings.Route
}

// alertmanagerCommand returns a command that runs Debian's Alertmanager. That reads its templates only from /usr/share.
// So a package that is only unpacked gets its own folder there, in a mount namespace.
func alertmanagerCommand(t *testing.T, args ...string) *exec.Cmd {
	const name = "prometheus-alertmanager"
	if _, err := exec.LookPath(name); err == nil {
		return exec.Command(name, args...)
	}
	const script = `mount --bind "${0%/*}/../share" /usr/share && exec "$0" "$@"`
	return exec.Command("unshare", append([]string{"--map-root-user", "--mount", "sh", "-c", script, findProgram(t, name)}, args...)...)
}

func startAlertmanager(t *testing.T) *alertmanager {
	m := &alertmanager{addr: fmt.Sprint("127.0.0.1:", kafka.Ports(t, 1)), received: make(map[[2]string][]string)}
	hook := httptest.NewServer(m)
	t.Cleanup(hook.Close)
	route := manualRoute(t)
	route["receiver"], route["group_wait"], route["group_interval"] = "others", "1s", "1s"
	hooks := []object{{"url": hook.URL}}
	text, err := yaml.Marshal(object{
		"route":     route,
		"receivers": []object{{"name": "pager", "webhook_configs": hooks}, {"name": "others", "webhook_configs": hooks}},
	})
	must(t, err)
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "alertmanager.yaml"), text, 0o644))
	cmd := alertmanagerCommand(t, "--config.file=alertmanager.yaml", "--storage.path=data", "--web.listen-address="+m.addr, "--cluster.listen-address=", "--log.level=warn")
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	running, err := process.Start(cmd)
	must(t, err)
	t.Cleanup(running.Kill)
	client := http.Client{Timeout: wait.Limit}
	wait.Until(t, "Alertmanager answers", func() bool {
		r, err := client.Get("http://" + m.addr + "/-/ready")
		return err == nil && r.Body.Close() == nil && r.StatusCode == http.StatusOK
	})
	return m
}

// ServeHTTP takes the notifications for both receivers.
func (m *alertmanager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var notification struct {
		Receiver string
		Alerts   []struct{ Labels map[string]string }
	}
	if err := json.NewDecoder(r.Body).Decode(&notification); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range notification.Alerts {
		to := [2]string{notification.Receiver, a.Labels["namespace"]}
		m.received[to] = append(m.received[to], a.Labels["alertname"])
	}
}

// got returns the sorted names of the alerts of a namespace that have reached a receiver.
func (m *alertmanager) got(receiver, namespace string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Compact(slices.Sorted(slices.Values(m.received[[2]string{receiver, namespace}])))
}
