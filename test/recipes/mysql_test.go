package recipes

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// mysql is a MySQL server with its default binary log.
type mysql struct{ bin, port string }

func startMySQL(t *testing.T) *mysql {
	t.Helper()
	root, dir := installed(t, "mysql")+"/env", t.TempDir()
	db := &mysql{bin: root + "/bin", port: strconv.Itoa(kafka.Ports(t, 1))}
	command := []string{db.bin + "/mysqld", "--no-defaults", "--basedir=" + root, "--datadir=" + dir + "/data"}
	if os.Geteuid() == 0 {
		command = append(command, "--user=root")
	}
	start(t, "MySQL's setup", append(command, "--initialize-insecure")...).finish(t)
	server := start(t, "MySQL", append(command, "--bind-address=127.0.0.1", "--port="+db.port, "--socket="+dir+"/socket", "--mysqlx=off", "--default-time-zone=+00:00")...)
	server.await(t, "it accepts connections", func() bool { return db.client("create database shop").Run() == nil })
	return db
}

func (db *mysql) client(script string) *exec.Cmd {
	cmd := exec.Command(db.bin+"/mysql", "--no-defaults", "--host=127.0.0.1", "--port="+db.port, "--user=root", "--batch", "--skip-column-names")
	cmd.Stdin = strings.NewReader(script)
	return cmd
}

// sql runs a script, and returns the rows that it selects.
func (db *mysql) sql(t *testing.T, script string) []string {
	t.Helper()
	return strings.FieldsFunc(output(t, db.client("use shop;\n"+script)), func(r rune) bool { return r == '\n' })
}

// Triggers write each change of items to history, as Debezium names it.
const mysqlSchema = `
create user debezium identified by 'secret';
grant select, reload, show databases, replication slave, replication client on *.* to debezium;
create table items (id int primary key, state text);
insert into items with recursive n (i) as (select 1 union all select i + 1 from n where i < 300) select i, 'first' from n;
create table history (n serial, event text);
create trigger c after insert on items for each row insert into history (event) values (concat_ws(' ', 'c', new.id, new.state));
create trigger u after update on items for each row insert into history (event) values (concat_ws(' ', 'u', new.id, new.state));
create trigger d after delete on items for each row insert into history (event) values (concat_ws(' ', 'd', old.id));
`

// These changes are sent twice. Some are equal to earlier ones, and some share a position.
const mysqlChanges = `
begin;
update items set state = 'A' where id = 2;
update items set state = 'B' where id = 2;
update items set state = 'A' where id = 2;
commit;
update items set state = 'sold' where id between 100 and 199;
flush binary logs;
delete from items where id between 200 and 219;
insert into items values (3, 'A'), (3, 'B'), (3, 'A'), (3000, 'A') as given on duplicate key update state = given.state;
`

func TestDebeziumMySQL(t *testing.T) {
	cluster := begin(t, "micromamba")
	db, worker := startMySQL(t), newWorker(t, cluster, "debezium")
	db.sql(t, mysqlSchema)
	var items [2]*feed
	for i, to := range sides(t, cluster, withMySQL.settings(t)) {
		items[i] = &feed{topic: newTopic(t, cluster, "shop."+to.name+".shop.items", 1, nil)}
		worker.write(t, to.name, fmt.Sprintf(`name=%s
topic.prefix=shop.%[1]s
connector.class=io.debezium.connector.mysql.MySqlConnector
database.hostname=127.0.0.1
database.port=%s
database.user=debezium
database.password=secret
database.server.id=%d
table.include.list=shop.items
include.schema.changes=false
schema.history.internal=io.debezium.storage.file.history.FileSchemaHistory
schema.history.internal.file.filename=%s/%[1]s.history
producer.override.bootstrap.servers=%[5]s
%s`, to.name, db.port, 100+i, worker.dir, to.bootstrap, withMySQL.program(t)))
	}
	await := func(p *program, state string) {
		p.await(t, state+" is stored", func() bool { return items[alone].has(t, state) && items[gated].has(t, state) })
	}
	catchUp := func(p *program, id int) {
		db.sql(t, fmt.Sprintf("insert into items values (%d, 'mark-%[1]d')", id))
		await(p, fmt.Sprint("mark-", id))
	}

	p := worker.start(t)
	await(p, "first")
	catchUp(p, 9001)
	p.stop(t)
	p = worker.start(t)
	db.sql(t, mysqlChanges)
	catchUp(p, 9002)
	p.Kill()
	p = worker.start(t)
	catchUp(p, 9003)

	history := db.sql(t, "select event from history order by n")
	if !slices.Equal(items[gated].events(t, "cud"), history) || len(items[gated].events(t, "r")) != 300 {
		t.Errorf("%s does not have the snapshot, and then the table's changes once and in their order", items[gated].name)
	}
	stopped(t, "… from MySQL", count(history, items[alone].events(t, "cud")), count(history, items[gated].events(t, "cud")))

	checkNoConflicts(t, cluster)

	// The page's warning: all changes of a compressed transaction have one position.
	db.sql(t, `set binlog_transaction_compression = on;
		begin; update items set state = 'packed' where id = 7; update items set state = 'lost' where id = 7; commit`)
	catchUp(p, 9004)
	if !items[alone].has(t, "lost") || items[gated].has(t, "lost") {
		t.Error("the page's warning about binlog_transaction_compression does not hold")
	}
	expectConflicts(t, cluster)
	p.stop(t)
}
