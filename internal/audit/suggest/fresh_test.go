package suggest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// A relay tries again soon. A customer who pays the same price days later makes a new payment.
func TestAThingIsAnIDOnlyIfItRepeatsSoon(t *testing.T) {
	for pause, want := range map[time.Duration]string{0: "rule=json:customer_id", 3 * day: "rule=json:payment_id"} {
		g, b := newGenerator(), newBroker(t, "delete")
		customers := make([]string, 500)
		pay := func(customer string) { g.json(`{"payment_id":%q,"customer_id":%q,"amount":999}`, g.uuid(), customer) }
		for i := range customers {
			customers[i] = g.uuid()
			pay(customers[i])
		}
		g.ms += pause.Milliseconds()
		for _, customer := range customers[:50] {
			pay(customer)
		}
		b.produce(g.records)
		b.expect(b.advise(Options{}), want)
	}
}

func TestAnAttemptChangesMoreThanOneUUID(t *testing.T) {
	for name, send := range map[string]func(g *generator, payment string, attempt int){
		"a counter": func(g *generator, payment string, attempt int) {
			g.json(`{%s,"eventId":%q,"attempt":%d}`, payment, g.uuid(), attempt)
		},
		"the relay's name": func(g *generator, payment string, attempt int) {
			withHeaders(g.json(`{%s,"eventId":%q}`, payment, g.uuid()), "relay", fmt.Sprint("relay-", attempt))
		},
		"two ids": func(g *generator, payment string, _ int) {
			withHeaders(g.json(`{%s,"eventId":%q}`, payment, g.uuid()), "id", g.uuid())
		},
		"a request's id, and a header of an unknown tracer": func(g *generator, payment string, _ int) {
			withHeaders(g.json(`{%s}`, payment), "correlation_id", g.uuid(), "zz-ctx", fmt.Sprint("\x1b\xed", g.now()))
		},
		"three fields with unknown names": func(g *generator, payment string, _ int) {
			g.json(`{%s,"nonce":%q,"ticket":%q,"via":{"tag":%q}}`, payment, g.uuid(), g.uuid(), g.uuid())
		},
		"a mesh's counter, and its id": func(g *generator, payment string, attempt int) {
			withHeaders(g.json(`{%s}`, payment), "x-request-id", g.uuid(), "x-envoy-attempt-count", fmt.Sprint(attempt))
		},
		"the sender's host, and its caller's": func(g *generator, payment string, attempt int) {
			r := g.json(`{%s,"messageId":%q,"host":{"machineName":"shop-%d"}}`, payment, g.uuid(), attempt)
			withHeaders(r, "x-forwarded-for", fmt.Sprint("10.0.0.", g.IntN(3)))
		},
		"a mesh's counter, which a caller's repeat keeps": func(g *generator, payment string, attempt int) {
			withHeaders(g.json(`{%s}`, payment), "correlation_id", g.uuid(), "x-envoy-attempt-count", fmt.Sprint(1+g.IntN(attempt)))
		},
		"a Snowflake id": func(g *generator, payment string, _ int) {
			g.json(`{%s,"eventId":%d}`, payment, (g.now()-1288834974657)<<22|g.Int64N(1<<22))
		},
	} {
		t.Run(name, func(t *testing.T) {
			g, b := newGenerator(), newBroker(t, "delete")
			g.messages(1000, func(int) func() {
				payment, attempt := fmt.Sprintf(`"payment_id":%q,"amount":%d`, g.uuid(), g.IntN(99999)), 0
				return func() {
					attempt++
					send(g, payment, attempt)
				}
			})
			b.produce(g.records)
			a := b.advise(Options{})
			b.expect(a, "rule=json:payment_id sure=false doubt=may_be_duplicates")
			if warns := slices.Contains(facts(a), "doubt=counted_retries"); warns != strings.Contains(name, "counter") {
				t.Errorf("the advice warns of a consumer's retries: %v", warns)
			}
			if text := a.Text(9); len(a.Warnings) > 0 || !strings.Contains(text, "100 records may be duplicates") || !strings.Contains(text, "events of their own") {
				t.Error("want the count and the doubt, and no warning against the id")
			}
		})
	}
}

// As in Celery, each task has a new tag and names its process. A worker sends some again on purpose, and counts that.
func TestTasksWithRepeatsAndSigns(t *testing.T) {
	g, b := newGenerator(), newBroker(t, "delete")
	processes := []string{g.uuid(), g.uuid(), g.uuid()}
	send := func(n, process, retries, nesting int) {
		g.json(`{"body":%d,"headers":{"id":"pay-%[1]d","retries":%d,"nesting":%d,"origin":"gen%d@shop"},"properties":{"reply_to":%q,"tag":%q}}`,
			n, retries, nesting, process, processes[process], g.uuid())
	}
	for n := range 200 {
		send(n, 0, 0, 0)
	}
	for n := range 20 {
		send(n, 1, 0, 0)
		send(n+50, 2, 1, 0)
		send(n+100, 2, 0, 1)
	}
	b.produce(g.records)
	b.expect(b.advise(Options{}), "rule=json:headers.id+json:headers.retries+json:headers.nesting doubt=marks warning=json:headers.id")
}

func TestJobsWithRetriesAndNoRepeat(t *testing.T) {
	g, b := newGenerator(), newBroker(t, "delete")
	g.messages(300, func(int) func() {
		job, retries := g.uuid(), 0
		return func() {
			g.json(`{"job_id":%q,"retries":%d,"sum":5,"tag":%q}`, job, retries, g.uuid())
			retries++
		}
	})
	b.produce(g.records)
	a := b.advise(Options{})
	b.expect(a, "rule=json:job_id+json:retries doubt=marks warning=json:job_id")
	if !strings.Contains(a.Text(0), " compare=json:sum ") {
		t.Error("want a compare= without the tag")
	}
}

func TestNotEachRandomPartBelongsToAnAttempt(t *testing.T) {
	for name, c := range map[string]struct {
		want string
		send func(g *generator, shared string)
	}{
		"a payload": {"json:event_id", func(g *generator, order string) {
			g.json(`{"order_id":%q,"event_id":%q,"data":%q}`, order, g.uuid(), g.uuid()+g.uuid())
		}},
		"another product": {"json:event_id", func(g *generator, order string) {
			g.json(`{"order_id":%q,"event_id":%q,"product_id":%q}`, order, g.uuid(), g.uuid())
		}},
		"a customer's next payment": {"json:event_id", func(g *generator, customer string) {
			g.json(`{"customer_id":%q,"event_id":%q,"payment_id":%q}`, customer, g.uuid(), g.uuid())
		}},
		"an order's next ticket": {"json:event_id", func(g *generator, order string) {
			g.json(`{"order_id":%q,"event_id":%q,"ticket_id":%q}`, order, g.uuid(), g.uuid())
		}},
		"a customer's next request": {"header:idempotency-key", func(g *generator, customer string) {
			withHeaders(g.json(`{"customer_id":%q}`, customer), "idempotency-key", g.uuid(), "correlation_id", g.uuid())
		}},
		"another page": {"json:event_id", func(g *generator, visit string) {
			g.json(`{"visit_id":%q,"event_id":%q,"properties":{"title":"Shirt %d"}}`, visit, g.uuid(), len(g.records)%7)
		}},
		"another parcel": {"json:event_id", func(g *generator, order string) {
			withHeaders(g.json(`{"order_id":%q,"event_id":%q}`, order, g.uuid()), "subject", fmt.Sprint("parcel-", len(g.records)))
		}},
		"an id that the attempts keep": {"json:payment_id", func(g *generator, order string) {
			payment := g.uuid()
			for range 1 + g.IntN(2) {
				g.json(`{"order_id":%q,"event_id":%q,"nonce":%q,"payment_id":%q}`, order, g.uuid(), g.uuid(), payment)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			g, b := newGenerator(), newBroker(t, "delete")
			g.messages(300, func(int) func() {
				shared := g.uuid()
				return func() { c.send(g, shared) }
			})
			b.produce(g.records)
			b.expect(b.advise(Options{}), "rule="+c.want)
		})
	}
}
