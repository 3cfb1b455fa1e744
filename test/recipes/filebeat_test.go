package recipes

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Filebeat is killed, and loses its registry, so it sends its files again. The lines of the two
// files have equal offsets, and are equal but for their ids.
func TestFilebeat(t *testing.T) {
	c := begin(t)
	program := installed(t, "filebeat") + "/filebeat"
	var lines []string
	for n := range 600 {
		lines = append(lines, fmt.Sprintf(`{"id":"request-%03d","message":"signed in"}`, n))
	}
	line := func(r *kgo.Record) string {
		var event struct{ Message string }
		if err := json.Unmarshal(r.Value, &event); err != nil {
			t.Fatalf("%v: %s", err, r.Value)
		}
		return event.Message
	}
	var tallies [2]tally
	for i, s := range sides(t, c, filebeat.settings(t)) {
		logs, dir := newTopic(t, c, "logs-"+s.name, 3, nil), t.TempDir()
		write := func(name string, lines []string) {
			file, err := os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
			if err != nil {
				t.Fatal(err)
			}
			defer file.Close()
			if _, err := fmt.Fprintln(file, strings.Join(lines, "\n")); err != nil {
				t.Fatal(err)
			}
		}
		config := replace(t, filebeat.program(t), "/var/log/app", dir)
		config = replace(t, config, "localhost:9092", s.bootstrap)
		config = replace(t, config, "logs-app", logs.name)
		config = writeFile(t, filepath.Join(dir, "filebeat.yml"), config+"queue.mem.flush.timeout: 100ms\n")
		// Each life has its own data folder, as in a pod without a volume.
		command := func(data string) []string {
			return []string{program, "-e", "--strict.perms=false", "--path.home", dir, "--path.data", filepath.Join(dir, data), "-c", config}
		}

		write("a.json", lines[:200])
		write("b.json", lines[200:400])
		p := start(t, "Filebeat", command("first")...)
		p.await(t, "it sends", func() bool { return len(logs.read(t)) >= 300 })
		p.Kill()

		write("a.json", lines[400:500])
		write("b.json", lines[500:])
		p = start(t, "Filebeat", command("second")...)
		p.await(t, "no line is missing", func() bool { return count(lines, logs.names(t, line)).missing == 0 })
		p.stop(t)
		tallies[i] = count(lines, logs.names(t, line))
		if i == alone {
			checkAdvice(t, c, logs.name, filebeat)
		}
	}
	stopped(t, "Filebeat", tallies[alone], tallies[gated])
}
