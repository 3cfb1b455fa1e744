package recipes

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Connect is killed before it has saved an offset, so it sends the whole outbox again. The events
// of an order are equal but for their ids.
func TestDebeziumOutbox(t *testing.T) {
	c := begin(t, "apt-get")
	db := startPostgres(t)
	db.sql(t, "create table outbox (id uuid primary key, aggregatetype text, aggregateid text, type text, payload jsonb)")
	insert := func(n int) {
		db.sql(t, fmt.Sprintf(`insert into outbox
			select gen_random_uuid(), 'order', 'order-' || i %% 7, 'ItemAdded', '{"item": "coffee"}' from generate_series(1, %d) i`, n))
	}
	worker := newConnect(t, c, db)
	var topics [2]*topic
	for i, s := range sides(t, c, outbox.settings(t)) {
		topics[i] = newTopic(t, c, "outbox.event.order."+s.name, 3, nil)
		worker.add(t, s.name, s, outbox.program(t)+"transforms.outbox.route.topic.replacement=outbox.event.${routedByValue}."+s.name)
	}
	moreThan := func(n int) func() bool {
		return func() bool { return min(len(topics[alone].read(t)), len(topics[gated].read(t))) > n }
	}

	insert(100)
	p := worker.start(t)
	p.await(t, "the snapshot is stored", moreThan(99))
	insert(800)
	p.await(t, "it streams", moreThan(400))
	p.Kill()

	insert(100)
	meant := db.sql(t, "select id from outbox")
	tallied := func(side int) tally {
		return count(meant, topics[side].names(t, func(r *kgo.Record) string { return header(r, "id") }))
	}
	p = worker.start(t)
	p.await(t, "no event is missing", func() bool { return tallied(alone).missing+tallied(gated).missing == 0 })
	p.stop(t)
	stopped(t, "Debezium's outbox router", tallied(alone), tallied(gated))
}
