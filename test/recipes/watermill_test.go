package recipes

import "testing"

// The publisher is killed, and sends all orders again. They are equal but for their UUIDs. Then a handler
// pays them. Every tenth goes through the poison queue and the Requeuer twice, with its UUID.
func TestWatermill(t *testing.T) {
	c := begin(t)
	shop, ids := installed(t, "watermill")+"/shop", numbers(200)
	var tallies [2]tally
	for i, s := range sides(t, c, watermill.settings(t)) {
		name := "orders-" + s.name
		orders, paid := newTopic(t, c, name, 1, nil), newTopic(t, c, name+"-paid", 1, nil)
		newTopic(t, c, name+"-poison", 1, nil)

		p := start(t, "the publisher", shop, s.bootstrap, name, "order")
		p.feed(t, ids[:120])
		p.await(t, "it sends", func() bool { return len(orders.read(t)) >= 60 })
		p.Kill()
		p = start(t, "the publisher", shop, s.bootstrap, name, "order")
		p.feed(t, ids)
		p.finish(t)

		p = start(t, "the handler", shop, s.bootstrap, name, "pay")
		p.await(t, "each order is paid", func() bool { return count(ids, paid.names(t, value)).missing == 0 })
		p.Kill()
		tallies[i] = count(ids, paid.names(t, value))
		if i == alone {
			checkAdvice(t, c, name, watermill)
		}
	}
	stopped(t, "Watermill, with a Requeuer", tallies[alone], tallies[gated])
}
