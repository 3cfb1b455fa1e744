package recipes

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// postgres is a PostgreSQL server that allows logical replication.
type postgres struct {
	bin, port string
}

func startPostgres(t *testing.T) *postgres {
	t.Helper()
	root := unpacked(t, "postgresql")
	db := &postgres{bin: only(t, root+"/usr/lib/postgresql/*/bin"), port: strconv.Itoa(kafka.Ports(t, 1))}
	data := filepath.Join(root, "data")
	if err := os.Mkdir(data, 0o700); err != nil {
		t.Fatal(err)
	}
	as := []string{"env"}
	if os.Geteuid() == 0 { // PostgreSQL refuses to run as root
		output(t, exec.Command("chown", "nobody", data))
		as = []string{"setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "--pdeathsig=KILL"}
	}
	start(t, "initdb", slices.Concat(as, []string{db.bin + "/initdb", "-D", data, "-U", "shop", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync"})...).finish(t)
	server := start(t, "PostgreSQL", slices.Concat(as, []string{db.bin + "/postgres", "-D", data, "-h", "127.0.0.1", "-p", db.port, "-k", "", "-F",
		"-c", "wal_level=logical", "-c", "max_wal_senders=20", "-c", "max_replication_slots=20"})...)
	t.Cleanup(func() {
		// Unlike SIGKILL, this also ends its other processes and frees its shared memory.
		server.Signal(syscall.SIGQUIT)
		server.stop(t)
	})
	server.await(t, "it accepts connections", func() bool {
		return exec.Command(db.bin+"/pg_isready", "-h", "127.0.0.1", "-p", db.port).Run() == nil
	})
	return db
}

// sql runs a script, and returns the rows that it selects. Spaces separate the columns.
func (db *postgres) sql(t *testing.T, script string) []string {
	t.Helper()
	cmd := exec.Command(db.bin+"/psql", "-h", "127.0.0.1", "-p", db.port, "-U", "shop", "-XAtq", "-F", " ", "-v", "ON_ERROR_STOP=1", "postgres")
	cmd.Stdin = strings.NewReader(script)
	return strings.FieldsFunc(output(t, cmd), func(r rune) bool { return r == '\n' })
}
