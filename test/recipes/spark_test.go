package recipes

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Spark is killed in the middle of a micro-batch. It starts from its checkpoint, and runs that
// micro-batch again.
func TestSpark(t *testing.T) {
	c := begin(t, "javac")
	job, ids, input := installed(t, "spark"), numbers(1000), t.TempDir()
	writeFile(t, filepath.Join(input, "orders.json"), strings.Join(orders(ids), "\n"))
	t.Setenv("SPARK_LOCAL_IP", "127.0.0.1")
	var tallies [2]tally
	for i, s := range sides(t, c, spark.settings(t)) {
		to, dir := newTopic(t, c, "payments-spark-"+s.name, 3, nil), t.TempDir()
		options := replace(t, spark.program(t), "localhost:9092", s.bootstrap)
		options = replace(t, options, "topic=payments", "topic="+to.name)
		options = replace(t, options, "/var/lib/spark", dir)
		command := slices.Concat([]string{"java"}, smallJVM, []string{
			"-Xmx768m", // Spark refuses to start with much less
			"--add-opens=java.base/sun.nio.ch=ALL-UNNAMED", "--add-opens=java.base/java.nio=ALL-UNNAMED",
			"-Djava.io.tmpdir=" + dir, "-Dspark.sql.warehouse.dir=" + dir, "-cp", job + ":" + job + "/jars/*",
			"io.oncegate.test.Charges", input, writeFile(t, filepath.Join(dir, "sink.properties"), options),
		})

		p := start(t, "Spark", append(command, ids[600])...)
		p.awaitAll(t, to, ids[:600])
		p.Kill()

		start(t, "Spark", append(command, "none")...).finish(t)
		tallies[i] = count(ids, to.ids(t))
	}
	stopped(t, "Spark", tallies[alone], tallies[gated])
}
