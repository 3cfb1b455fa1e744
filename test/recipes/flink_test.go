package recipes

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Flink saves its state after 200 orders, is killed after 600, and starts from that state. Each
// topic has one partition, so the last order's payment comes behind all repeats.
func TestFlink(t *testing.T) {
	c := begin(t, "javac")
	job, ids := installed(t, "flink"), numbers(1000)
	var tallies [2]tally
	for i, s := range sides(t, c, flink.settings(t)) {
		from, to := newTopic(t, c, "flink-orders-"+s.name, 1, nil), newTopic(t, c, "payments-flink-"+s.name, 1, nil)
		dir := t.TempDir()
		source := fmt.Sprintf(`CREATE TABLE orders (id STRING, amount INT) WITH (
  'connector' = 'kafka', 'format' = 'json', 'topic' = '%[1]s', 'properties.group.id' = '%[1]s',
  'properties.bootstrap.servers' = '%[2]s', 'scan.startup.mode' = 'earliest-offset');
`, from.name, c.Bootstrap()[0])
		sink := replace(t, flink.program(t), "localhost:9092", s.bootstrap)
		sink = replace(t, sink, "'payments'", "'"+to.name+"'")
		command := slices.Concat([]string{"java"}, smallJVM, []string{
			"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-Djava.io.tmpdir=" + dir, "-cp", job + ":" + job + "/jars/*",
			"io.oncegate.test.Charges", writeFile(t, filepath.Join(dir, "job.sql"), source+sink),
		})

		from.write(t, orders(ids[:200]))
		p := start(t, "Flink", command...)
		p.awaitAll(t, to, ids[:200])
		p.feed(t, []string{"file://" + dir})
		p.await(t, "its state is saved", func() bool { return strings.Contains(readFile(t, p.log), "saved\n") })
		from.write(t, orders(ids[200:600]))
		p.awaitAll(t, to, ids[:600])
		p.Kill()

		from.write(t, orders(ids[600:]))
		p = start(t, "Flink", append(command, "file://"+only(t, dir+"/savepoint-*"))...)
		p.awaitAll(t, to, ids)
		p.Kill()
		tallies[i] = count(ids, to.ids(t))
	}
	stopped(t, "Flink", tallies[alone], tallies[gated])
}
