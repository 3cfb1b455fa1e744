package recipes

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// payments is spring/Payments.java on one side. Each topic has one partition.
type payments struct {
	side              side
	main, retry, dead *topic
	classPath         string
}

func newPayments(t *testing.T, c *kafka.Cluster, s side) *payments {
	t.Helper()
	dir, name := installed(t, "spring"), "payments-"+s.name
	return &payments{
		side: s, classPath: dir + ":" + dir + "/jars/*",
		main: newTopic(t, c, name, 1, nil), retry: newTopic(t, c, name+"-retry", 1, nil), dead: newTopic(t, c, name+"-dlt", 1, nil),
	}
}

func (a *payments) start(t *testing.T, listens string) *program {
	t.Helper()
	return start(t, "the Spring application", slices.Concat([]string{"java"}, smallJVM, []string{
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-Dbootstrap=" + a.side.bootstrap, "-Dtopic=" + a.main.name, "-Dlistens=" + listens,
		"-cp", a.classPath, "io.oncegate.test.Payments",
	})...)
}

func paymentID(r *kgo.Record) string { return header(r, "idempotency-key") }

// send sends payments, and waits until the last one is a dead letter. All others are ahead of it.
func (a *payments) send(t *testing.T, p *program, ids []string) {
	t.Helper()
	p.feed(t, ids)
	p.await(t, "the last payment is a dead letter", func() bool { return slices.Contains(a.dead.names(t, paymentID), ids[len(ids)-1]) })
}

// tally counts in all three topics. A payment is meant to be sent once, tried again twice, and
// then given up.
func (a *payments) tally(t *testing.T, ids []string) tally {
	t.Helper()
	var meant, stored []string
	for _, step := range []struct {
		topic    *topic
		attempts []string // in Spring's header
	}{
		{a.main, []string{""}},
		{a.retry, []string{"\x00\x00\x00\x02", "\x00\x00\x00\x03"}},
		{a.dead, []string{"\x00\x00\x00\x04"}},
	} {
		for _, attempt := range step.attempts {
			for _, id := range ids {
				meant = append(meant, step.topic.name+attempt+id)
			}
		}
		stored = append(stored, step.topic.names(t, func(r *kgo.Record) string {
			return r.Topic + header(r, "retry_topic-attempts") + paymentID(r)
		})...)
	}
	return count(meant, stored)
}

// The payments are equal but for their ids, and the listener fails for each.
func TestSpring(t *testing.T) {
	c := begin(t, "javac")
	ids := numbers(21)
	var sender, listener [2]tally
	for i, s := range sides(t, c, spring.settings(t)) {
		app := newPayments(t, c, s)
		p := app.start(t, "false")
		p.feed(t, ids[:12])
		p.await(t, "it sends", func() bool { return len(app.main.read(t)) >= 6 })
		p.Kill()

		p = app.start(t, "true")
		app.send(t, p, ids[:20])
		sender[i] = app.tally(t, ids[:20])
		p.Kill() // the listener has committed nothing

		p = app.start(t, "true")
		app.send(t, p, ids[20:])
		listener[i] = app.tally(t, ids)
		p.Kill()
	}
	stopped(t, "Spring Kafka, the sender is killed", sender[alone], sender[gated])
	nothingLost(t, "the listener is killed", listener[alone], listener[gated])
	report(t, "Spring Kafka, the listener is killed, too", listener[alone], listener[gated])
}
