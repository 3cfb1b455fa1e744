package recipes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// rsyslog saves its place in a file only when it closes the file. After a kill, it sends all lines
// again. The lines are equal but for their ids.
func TestRsyslog(t *testing.T) {
	c := begin(t, "apt-get")
	root := unpacked(t, "rsyslog-kafka")
	modules := only(t, root+"/usr/lib/*-linux-*/rsyslog")
	var lines []string
	for _, n := range numbers(1000) {
		lines = append(lines, fmt.Sprintf(`{"id":"request-%s","message":"signed in"}`, n))
	}
	var tallies [2]tally
	for i, s := range sides(t, c, rsyslog.settings(t)) {
		logs, dir := newTopic(t, c, "logs-"+s.name, 3, nil), t.TempDir()
		file, err := os.Create(filepath.Join(dir, "app.json"))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		write := func(lines []string) {
			if _, err := fmt.Fprintln(file, strings.Join(lines, "\n")); err != nil {
				t.Fatal(err)
			}
		}
		config := replace(t, rsyslog.program(t), "/var/log/app.json", file.Name())
		config = replace(t, config, "localhost:9092", s.bootstrap)
		config = replace(t, config, "logs-app", logs.name)
		config = writeFile(t, filepath.Join(dir, "rsyslog.conf"), fmt.Sprintf("global(workDirectory=%q)\n%s", dir, config))
		command := []string{root + "/usr/sbin/rsyslogd", "-n", "-iNONE", "-M", modules, "-f", config}

		write(lines[:600])
		p := start(t, "rsyslog", command...)
		p.await(t, "it sends", func() bool { return len(logs.read(t)) >= 300 })
		p.Kill()

		write(lines[600:])
		p = start(t, "rsyslog", command...)
		p.await(t, "no line is missing", func() bool { return count(lines, logs.names(t, value)).missing == 0 })
		p.stop(t)
		tallies[i] = count(lines, logs.names(t, value))
	}
	stopped(t, "rsyslog", tallies[alone], tallies[gated])
}
