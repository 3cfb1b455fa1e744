package recipes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// The table clicks has no primary key. A trigger writes each change of items to history, as
// Debezium names it. A snapshot of items pauses behind row 150 until the sequence resume is used.
const shopSchema = `
create table items (id int primary key, state text);
create table clicks (state text);
create table history (n serial primary key, event text);
create function note() returns trigger language plpgsql as $$ begin
	if old.id = new.id then
		insert into history (event) values (concat_ws(' ', 'u', new.id, new.state));
		return null;
	end if;
	if tg_op <> 'INSERT' then insert into history (event) values (concat_ws(' ', 'd', old.id)); end if;
	if tg_op <> 'DELETE' then insert into history (event) values (concat_ws(' ', 'c', new.id, new.state)); end if;
	return null;
end $$;
create sequence resume;
create function pause(id int) returns bool language plpgsql as $$ begin
	while id > 150 and not (select is_called from resume) loop perform pg_sleep(0.2); end loop;
	return true;
end $$;
insert into items select i, 'first' from generate_series(1, 300) i;
`

const shopConnector = `table.include.list=public.items,public.clicks
snapshot.fetch.size=50
snapshot.select.statement.overrides=public.items
snapshot.select.statement.overrides.public.items=select * from items where pause(id)
`

// These changes are sent twice. Some are equal to earlier ones, and some share an LSN.
const shopChanges = `
begin;
update items set state = 'A' where id = 2;
update items set state = 'B' where id = 2;
update items set state = 'A' where id = 2;
update items set state = 'B' where id = 2;
commit;
update items set state = state where id = 2;
update items set state = state where id = 2;
update items set state = 'sold' where id between 100 and 199;
delete from items where id between 200 and 219;

begin;
delete from items where id = 3;
insert into items values (3, 'back');
delete from items where id = 3;
insert into items values (3, 'back');
commit;

update items set id = 4000 where id = 4;
update items set id = 5000 where id = 5;
update items set id = 5 where id = 5000;
insert into items values (6, 'upsert'), (6000, 'upsert') on conflict (id) do update set state = excluded.state;
`

// equalClicks is the number of equal rows that are copied into the table without a primary key.
const equalClicks = 200

func copyItems(first, n int, state string) string {
	var rows strings.Builder
	for i := range n {
		fmt.Fprintf(&rows, "%d\t%s\n", first+i, state)
	}
	return "copy items from stdin;\n" + rows.String() + "\\.\n"
}

// capture is a connector's two topics.
type capture struct{ items, clicks *feed }

// form is a way to set the connector up, on both sides.
type form [2]capture

// shop is a database that several connectors capture at once.
type shop struct {
	cluster  *kafka.Cluster
	db       *postgres
	worker   *connect
	captures []capture

	snapshot []string // the events of the snapshot that was completed
}

func (s *shop) add(t *testing.T, name string, r recipe, cleanup, settings string) (f form) {
	t.Helper()
	for i, to := range sides(t, s.cluster, r.settings(t)) {
		connector := name + "_" + to.name
		prefix := "shop." + connector + ".public."
		s.worker.add(t, connector, to, shopConnector+settings)
		f[i] = capture{
			items:  &feed{topic: newTopic(t, s.cluster, prefix+"items", 1, map[string]string{"cleanup.policy": cleanup})},
			clicks: &feed{topic: newTopic(t, s.cluster, prefix+"clicks", 1, nil)},
		}
		s.captures = append(s.captures, f[i])
	}
	return f
}

// await waits until something holds for every connector.
func (s *shop) await(t *testing.T, p *program, what string, holds func(capture) bool) {
	t.Helper()
	for _, c := range s.captures {
		p.await(t, what+" in "+c.items.name, func() bool { return holds(c) })
	}
}

// catchUp waits until all changes so far have been sent. It adds a row to each table for that.
func (s *shop) catchUp(t *testing.T, p *program, id int) {
	t.Helper()
	mark := fmt.Sprint("mark-", id)
	s.db.sql(t, fmt.Sprintf("insert into items values (%d, '%s'); insert into clicks values ('%[2]s')", id, mark))
	s.await(t, p, mark+" is stored", func(c capture) bool { return c.items.has(t, mark) && c.clicks.has(t, mark) })
}

// interruptSnapshot kills Connect in its snapshot, changes rows, and lets it take another one.
func (s *shop) interruptSnapshot(t *testing.T) {
	t.Helper()
	p := s.worker.start(t)
	s.await(t, p, "a part of the snapshot is stored", func(c capture) bool { return len(c.items.changes(t)) > 100 })
	p.Kill()

	s.db.sql(t, `select nextval('resume');
		update items set state = 'second' where id <= 50;
		insert into items values (301, 'last');
		create trigger note after insert or update or delete on items for each row execute function note()`)
	s.snapshot = s.db.sql(t, "select 'r', id, state from items")
	p = s.worker.start(t)
	s.await(t, p, "the snapshot's last row is stored", func(c capture) bool { return c.items.has(t, "last") })
	s.db.sql(t, "update items set state = 'third' where id = 1") // this can have the snapshot's LSN
	s.catchUp(t, p, 9001)
	p.stop(t)
}

// interruptStream kills Connect while it streams, and lets it send all of that again.
func (s *shop) interruptStream(t *testing.T) {
	t.Helper()
	p := s.worker.start(t)
	s.db.sql(t, copyItems(1000, 300, "copied")+shopChanges+"copy clicks from stdin;\n"+strings.Repeat("home\n", equalClicks)+"\\.\n")
	s.catchUp(t, p, 9002)
	for _, c := range s.captures {
		// Later, duplicates would hide a loss.
		if n := count(slices.Repeat([]string{"c 0 home"}, equalClicks), c.clicks.events(t, "c")).missing; n > 0 {
			t.Errorf("%s lacks %d of the equal rows", c.clicks.name, n)
		}
	}
	s.db.sql(t, copyItems(2000, 500, "cut"))
	p.await(t, "it sends the second COPY", func() bool {
		return slices.ContainsFunc(s.captures, func(c capture) bool { return c.items.has(t, "cut") })
	})
	p.Kill()

	s.db.sql(t, "update items set state = 'A' where id = 2; delete from items where id = 1000")
	p = s.worker.start(t)
	s.catchUp(t, p, 9003)
	p.stop(t)
}

// judge compares a form's topics with the database, and returns the tallies of the changes, the
// snapshots, and the table without a primary key.
func (s *shop) judge(t *testing.T, f form) (stream, snapshot, clicks [2]tally) {
	t.Helper()
	table := s.db.sql(t, "select id, state from items")
	history := s.db.sql(t, "select event from history order by n")
	clicked := s.db.sql(t, "select 'c 0', state from clicks")
	for i, c := range f {
		if got := count(table, c.items.replay(t)); got != (tally{meant: len(table)}) {
			t.Errorf("a replay of %s differs from the table: %+v", c.items.name, got)
		}
		if !c.items.sharesLSN(t) || !c.clicks.sharesLSN(t) {
			t.Errorf("%s: no rows of COPY share an LSN", c.items.name)
		}
		stream[i] = count(history, c.items.events(t, "cud"))
		clicks[i] = count(clicked, c.clicks.events(t, "c"))
		// A row that has changed between the snapshots is no duplicate.
		snapshot[i] = count(s.snapshot, slices.DeleteFunc(c.items.events(t, "r"), func(e string) bool { return !slices.Contains(s.snapshot, e) }))
	}
	nothingLost(t, "snapshots", snapshot[alone], snapshot[gated])
	nothingLost(t, "no primary key", clicks[alone], clicks[gated])
	return stream, snapshot, clicks
}

// checkHistory checks that a topic has each change once and in its order, except for some rows.
func (s *shop) checkHistory(t *testing.T, items *feed, except []int) {
	t.Helper()
	excepted := func(event string) bool {
		return slices.ContainsFunc(except, func(id int) bool { return strings.Fields(event)[1] == fmt.Sprint(id) })
	}
	history := s.db.sql(t, "select event from history order by n")
	if !slices.Equal(slices.DeleteFunc(items.events(t, "cud"), excepted), slices.DeleteFunc(history, excepted)) {
		t.Errorf("%s does not have the table's changes once and in their order", items.name)
	}
}

func TestDebeziumChanges(t *testing.T) {
	s := &shop{cluster: begin(t, "apt-get")}
	s.db = startPostgres(t)
	s.db.sql(t, shopSchema)
	s.worker = newConnect(t, s.cluster, s.db)
	plain := s.add(t, "plain", changeEvents, "delete", changeEvents.program(t))
	schemas := s.add(t, "schemas", withSchemas, "delete", withSchemas.program(t))
	flat := s.add(t, "flat", flatForm, "compact", flatForm.program(t))
	events := s.add(t, "events", asEvents, "delete", asEvents.program(t))
	byDefault := s.add(t, "default", changeEvents, "delete", replace(t, changeEvents.program(t), "tombstones.on.delete=false", ""))

	s.interruptSnapshot(t)
	s.interruptStream(t)

	t.Run("without schemas", func(t *testing.T) {
		stream, snapshot, clicks := s.judge(t, plain)
		s.checkHistory(t, plain[gated].items, nil)
		stopped(t, "Debezium's change events", stream[alone], stream[gated])
		checkAdvice(t, s.cluster, plain[alone].items.name, changeEvents)
		report(t, "… a snapshot that begins again", snapshot[alone], snapshot[gated])
		report(t, "… a table without a primary key", clicks[alone], clicks[gated])
	})
	t.Run("with schemas", func(t *testing.T) {
		stream, _, _ := s.judge(t, schemas)
		s.checkHistory(t, schemas[gated].items, nil)
		stopped(t, "… with schemas", stream[alone], stream[gated])
	})
	t.Run("flat", func(t *testing.T) {
		stream, _, _ := s.judge(t, flat)
		s.checkHistory(t, flat[gated].items, nil)
		for _, r := range flat[gated].items.read(t) {
			if c := decode(t, r); (c.op == "d") != (r.Value == nil) {
				t.Errorf("%v has the value %q; exactly the deletes must be tombstones", c, r.Value)
			}
		}
		stopped(t, "… in the flat form", stream[alone], stream[gated])
	})
	t.Run("as CloudEvents", func(t *testing.T) {
		stream, _, _ := s.judge(t, events)
		s.checkHistory(t, events[gated].items, nil)
		stopped(t, "… as CloudEvents", stream[alone], stream[gated])
		checkAdvice(t, s.cluster, events[alone].items.name, asEvents)
	})
	// These tombstones have no id, so they are stored again. They must not undo a row that has come back.
	t.Run("with default tombstones", func(t *testing.T) {
		stream, _, _ := s.judge(t, byDefault)
		nothingLost(t, "default tombstones", stream[alone], stream[gated])
		var deleted []int
		for _, c := range byDefault[gated].items.changes(t) {
			if c.op == "" {
				deleted = append(deleted, c.id)
			}
		}
		if len(deleted) == 0 {
			t.Error("the topic has no tombstones")
		}
		s.checkHistory(t, byDefault[gated].items, deleted)
		report(t, "… with Debezium's default tombstones", stream[alone], stream[gated])
	})
}
