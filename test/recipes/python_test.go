package recipes

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// runJob runs python/job.py on both sides. The job sends in the format before until it is killed.
// Then it starts from the beginning, in the format after.
func runJob(t *testing.T, c *kafka.Cluster, label, prefix string, settings []string, before, after []string) (control *topic) {
	t.Helper()
	dir, events := installed(t, "python"), numbers(1000)
	var tallies [2]tally
	for i, s := range sides(t, c, settings) {
		to := newTopic(t, c, prefix+s.name, 3, nil)
		command := []string{dir + "/venv/bin/python", dir + "/job.py", s.bootstrap, to.name}

		p := start(t, "the job", slices.Concat(command, before)...)
		p.feed(t, events[:600])
		p.await(t, "it sends", func() bool { return len(to.read(t)) >= 300 })
		p.Kill()

		p = start(t, "the job", slices.Concat(command, after)...)
		p.feed(t, events)
		p.finish(t)
		tallies[i] = count(events, to.names(t, func(r *kgo.Record) string { return header(r, "number") }))
		if i == alone {
			control = to
		}
	}
	stopped(t, label, tallies[alone], tallies[gated])
	return control
}

// Two sources use the same ids.
func TestCloudEvents(t *testing.T) {
	c := begin(t, "python3")
	for _, run := range []struct{ label, before, after string }{
		{"CloudEvents, binary", "binary", "binary"},
		{"… structured", "structured", "structured"},
		{"… binary, then structured", "binary", "structured"},
	} {
		t.Run(run.before+" "+run.after, func(t *testing.T) {
			runJob(t, c, run.label, "sales-"+run.before+"-"+run.after+"-", cloudEvents.settings(t), []string{run.before}, []string{run.after})
			if run.before != run.after {
				expectConflicts(t, c)
			}
		})
	}
}

// The job's second life has a newer schema, in which the id lies at another place of the value.
func TestSchemasEvolve(t *testing.T) {
	c := begin(t, "python3")
	registry := startRegistry(t)
	for _, r := range []recipe{avro, protobuf} {
		t.Run(string(r), func(t *testing.T) {
			format, settings := strings.ToLower(string(r)), r.settings(t)
			if r == avro {
				settings[1] = replace(t, settings[1], "http://registry:8081", registry)
			}
			control := runJob(t, c, string(r)+", with a new schema", "orders-"+format+"-", settings,
				[]string{format, "--registry", registry, "--version", "1"}, []string{format, "--registry", registry, "--version", "2"})
			schemas := control.names(t, func(r *kgo.Record) string { return string(r.Value[:5]) })
			if slices.Sort(schemas); len(slices.Compact(schemas)) != 2 {
				t.Error("the control's records must name two schemas")
			}
			expectConflicts(t, c)
		})
	}
}
