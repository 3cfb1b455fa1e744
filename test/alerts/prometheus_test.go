package alerts

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/process"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// object is a part of a configuration.
type object = map[string]any

// prometheus is a real server. Its targets have the labels that the operator gives them for a PodMonitor.
type prometheus struct {
	chart
	addr, dir string
	manager   *alertmanager

	mu      sync.Mutex
	targets map[string]any // by pod
}

// findProgram returns the program of a Debian package with the same name. It only unpacks the package, since installing
// that would start a service.
func findProgram(t *testing.T, name string) string {
	if path, err := exec.LookPath(name); err == nil {
		return path
	}
	dir, err := kafka.Cached(name, func(dir string) error {
		cmd := exec.Command("sh", "-c", `apt-get download "$0" && dpkg-deb -x "$0"_*.deb . && rm "$0"_*.deb`, name)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s is not installed, and Debian's package can't be fetched: %v: %s", name, err, out)
		}
		return nil
	})
	kafka.RequireTools(t, err)
	return filepath.Join(dir, "usr/bin", name)
}

func startPrometheus(t *testing.T) *prometheus {
	program := findProgram(t, "prometheus")
	p := &prometheus{chart: render(t), addr: fmt.Sprint("127.0.0.1:", kafka.Ports(t, 1)), dir: t.TempDir(), targets: make(map[string]any)}
	p.manager = startAlertmanager(t)
	p.write(t, "rules.yaml", object{"groups": p.groups})
	p.write(t, "pods.yaml", []any{})
	p.write(t, "prometheus.yaml", object{
		"global":         object{"scrape_interval": p.interval, "evaluation_interval": "30s"}, // the operator's default
		"alerting":       object{"alertmanagers": []object{{"static_configs": []object{{"targets": []string{p.manager.addr}}}}}},
		"rule_files":     []string{"rules.yaml"},
		"scrape_configs": []object{{"job_name": "oncegate", "file_sd_configs": []object{{"files": []string{"pods.yaml"}}}}},
	})
	cmd := exec.Command(program, "--config.file=prometheus.yaml", "--storage.tsdb.path=data", "--web.listen-address="+p.addr, "--log.level=warn")
	cmd.Dir, cmd.Stderr = p.dir, os.Stderr
	running, err := process.Start(cmd)
	must(t, err)
	t.Cleanup(running.Kill)
	wait.Until(t, "Prometheus answers", func() bool { return p.get("query?query=up", new(any)) == nil })
	return p
}

// write replaces a file at once, since Prometheus watches it.
func (p *prometheus) write(t *testing.T, name string, content any) {
	text, err := yaml.Marshal(content)
	must(t, err)
	path := filepath.Join(p.dir, name)
	must(t, os.WriteFile(path+".new", text, 0o644))
	must(t, os.Rename(path+".new", path))
}

// list adds a pod to the targets. Without an address, it removes the pod.
func (p *prometheus) list(t *testing.T, job, namespace, pod, addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.targets[pod] = map[string]any{"targets": []string{addr}, "labels": map[string]string{"job": job, "namespace": namespace, "pod": pod, "container": "oncegate"}}
	if addr == "" {
		delete(p.targets, pod)
	}
	p.write(t, "pods.yaml", slices.AppendSeq([]any{}, maps.Values(p.targets)))
}

func (p *prometheus) get(path string, data any) error {
	client := http.Client{Timeout: wait.Limit}
	r, err := client.Get("http://" + p.addr + "/api/v1/" + path)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	answer := struct {
		Error string
		Data  any
	}{Data: data}
	if err := json.NewDecoder(r.Body).Decode(&answer); err != nil || answer.Error != "" {
		return fmt.Errorf("%s: %v %s", path, err, answer.Error)
	}
	return nil
}

type series struct {
	Metric map[string]string
	Value  [2]any // the time, and the number as text
}

func (p *prometheus) query(t *testing.T, query string) []series {
	t.Helper()
	var data struct{ Result []series }
	must(t, p.get("query?query="+url.QueryEscape(query), &data))
	return data.Result
}

// everHadData reports whether a query has had a result in the last half hour. It asks as a graph does.
func (p *prometheus) everHadData(t *testing.T, query string) bool {
	t.Helper()
	var data struct{ Result []any }
	now := time.Now().Unix()
	must(t, p.get(fmt.Sprintf("query_range?start=%d&end=%d&step=15&query=%s", now-1800, now, url.QueryEscape(query)), &data))
	return len(data.Result) > 0
}

// pages returns the pages that fire in a namespace now, each with the number of its pods.
func (p *prometheus) pages(t *testing.T, namespace string) pages {
	t.Helper()
	var data struct {
		Alerts []struct {
			Labels map[string]string
			State  string
			Value  float64 `json:",string"`
		}
	}
	must(t, p.get("alerts", &data))
	all := make(pages)
	for _, a := range data.Alerts {
		if a.State == "firing" && a.Labels["page"] == "true" && a.Labels["namespace"] == namespace {
			all[a.Labels["alertname"]] = int(a.Value)
		}
	}
	return all
}

// fired returns the sorted names of the alerts that have ever fired in a namespace, once for each set of labels.
func (p *prometheus) fired(t *testing.T, namespace, matcher string) (names []string) {
	t.Helper()
	for _, s := range p.query(t, fmt.Sprintf(`max_over_time(ALERTS{alertstate="firing", namespace=%q, %s}[1h])`, namespace, matcher)) {
		names = append(names, s.Metric["alertname"])
	}
	slices.Sort(names)
	return names
}
