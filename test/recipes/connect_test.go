package recipes

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// connect is a standalone worker of Kafka Connect, with the connectors of one folder. It
// saves its offsets only when it stops in order. So after a kill, it repeats all of its last life.
type connect struct {
	db         *postgres // for Debezium
	dir, jars  string
	properties []string // the files of the worker and of its connectors
}

// newConnect returns a worker for Debezium.
func newConnect(t *testing.T, c *kafka.Cluster, db *postgres) *connect {
	t.Helper()
	w := newWorker(t, c, "debezium")
	w.db = db
	db.sql(t, "create publication dbz_publication for all tables")
	return w
}

func newWorker(t *testing.T, c *kafka.Cluster, folder string) *connect {
	t.Helper()
	w := &connect{dir: t.TempDir(), jars: installed(t, folder) + "/jars/*"}
	w.write(t, "worker", fmt.Sprintf(`bootstrap.servers=%s
listeners=http://127.0.0.1:%d
plugin.discovery=service_load
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
offset.storage.file.filename=%s/offsets
offset.flush.interval.ms=86400000
offset.flush.timeout.ms=%[4]d
task.shutdown.graceful.timeout.ms=%[4]d
`, c.Bootstrap()[0], kafka.Ports(t, 1), w.dir, patience.Milliseconds()))
	return w
}

// add adds a connector for PostgreSQL that sends to one side. Of two lines with the same name, the later counts.
func (w *connect) add(t *testing.T, name string, to side, settings string) {
	t.Helper()
	// A connector that makes its slot itself would wait for the snapshots of the others.
	w.db.sql(t, fmt.Sprintf("select pg_create_logical_replication_slot('%s', 'pgoutput')", name))
	w.write(t, name, fmt.Sprintf(`name=%s
slot.name=%[1]s
topic.prefix=shop.%[1]s
connector.class=io.debezium.connector.postgresql.PostgresConnector
plugin.name=pgoutput
database.hostname=127.0.0.1
database.port=%s
database.user=shop
database.dbname=postgres
producer.override.bootstrap.servers=%s
%s`, name, w.db.port, to.bootstrap, settings))
}

func (w *connect) write(t *testing.T, name, text string) {
	t.Helper()
	w.properties = append(w.properties, writeFile(t, filepath.Join(w.dir, name+".properties"), text))
}

func (w *connect) start(t *testing.T) *program {
	t.Helper()
	main := []string{"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", w.jars, "org.apache.kafka.connect.cli.ConnectStandalone"}
	p := start(t, "Kafka Connect", slices.Concat([]string{"java"}, smallJVM, main, w.properties)...)
	p.fatal = "Task is being killed"
	return p
}
