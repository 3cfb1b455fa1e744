package recipes

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/socket/faults"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// findFluentd returns the fluentd in PATH, which must have the Kafka plugin. Without one, it
// installs both.
func findFluentd(t *testing.T) string {
	t.Helper()
	if path, err := exec.LookPath("fluentd"); err == nil {
		return path
	}
	kafka.RequireTools(t, kafka.Tool("gem"))
	gems := installed(t, "fluentd") + "/gems"
	t.Setenv("GEM_HOME", gems)
	return gems + "/bin/fluentd"
}

// Fluentd is killed while it waits for the acknowledgement of a chunk. It finds the chunk in its
// buffer, and sends it again. The lines are equal but for their ids.
func TestFluentd(t *testing.T) {
	c := begin(t)
	program, ids := findFluentd(t), numbers(1000)
	var lines []string
	for _, id := range ids {
		lines = append(lines, fmt.Sprintf(`{"id":%q,"message":"signed in"}`+"\n", id))
	}
	var tallies [2]tally
	for i, s := range sides(t, c, fluentd.settings(t)) {
		logs, dir := newTopic(t, c, "logs-fluentd-"+s.name, 3, nil), t.TempDir()
		plan := new(faults.Plan)
		plan.Next(faults.Mute)
		link, err := faults.Listen("127.0.0.1:0", s.bootstrap, plan)
		if err != nil {
			t.Fatal(err)
		}
		link.Advertise = true
		t.Cleanup(link.Close)
		config := replace(t, fluentd.program(t), "/var/log/app", dir)
		config = replace(t, config, "/var/lib/fluentd", dir)
		config = replace(t, config, "localhost:9092", link.Addr())
		config = replace(t, config, "logs-app", logs.name)
		command := []string{program, "--no-supervisor", "-c", writeFile(t, filepath.Join(dir, "fluent.conf"), config)}

		writeFile(t, filepath.Join(dir, "a.json"), strings.Join(lines[:600], ""))
		p := start(t, "Fluentd", command...)
		p.await(t, "it sends", func() bool { return len(logs.read(t)) > 0 })
		p.Kill()

		writeFile(t, filepath.Join(dir, "b.json"), strings.Join(lines[600:], ""))
		p = start(t, "Fluentd", command...)
		p.awaitAll(t, logs, ids)
		p.stop(t)
		tallies[i] = count(ids, logs.ids(t))
	}
	stopped(t, "Fluentd", tallies[alone], tallies[gated])
}
