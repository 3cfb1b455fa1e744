package recipes

import (
	encoding "encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// mirror is a MirrorSourceConnector that copies a topic within one cluster. Each topic has one partition.
type mirror struct{ copy, syncs *topic }

func addMirror(t *testing.T, c *kafka.Cluster, w *connect, name, source string, to side, settings string) mirror {
	t.Helper()
	settings = replace(t, settings, "localhost:9092", to.bootstrap)
	w.write(t, name, fmt.Sprintf(`name=%s
connector.class=org.apache.kafka.connect.mirror.MirrorSourceConnector
key.converter=org.apache.kafka.connect.converters.ByteArrayConverter
value.converter=org.apache.kafka.connect.converters.ByteArrayConverter
topics=%s
source.cluster.alias=east.%[1]s
target.cluster.alias=%[1]s
source.cluster.bootstrap.servers=%[3]s
target.cluster.bootstrap.servers=%[3]s
sync.topic.acls.enabled=false
replication.factor=1
offset-syncs.topic.replication.factor=1
%s`, name, source, c.Bootstrap()[0], settings))
	return mirror{newTopic(t, c, "east."+name+"."+source, 1, nil), newTopic(t, c, "mm2-offset-syncs."+name+".internal", 1, nil)}
}

// synced returns the highest source offset that MirrorMaker can translate, −1 if there is none. It checks
// that each translation leads to the same event.
func (m mirror) synced(t *testing.T, source *topic) (highest int) {
	t.Helper()
	highest = -1
	for _, r := range m.syncs.read(t) {
		from, to := encoding.BigEndian.Uint64(r.Value), encoding.BigEndian.Uint64(r.Value[8:])
		if a, b := reading(source.read(t)[from]), reading(m.copy.read(t)[to]); a != b {
			t.Fatalf("%s translates offset %d (%s) to %d (%s)", m.syncs.name, from, a, to, b)
		}
		highest = max(highest, int(from))
	}
	return highest
}

func reading(r *kgo.Record) string { return fmt.Sprint(r.Timestamp.UnixMilli(), " ", value(r)) }

// measure writes n equal readings, each with its own time, and each so many times.
func measure(t *testing.T, to *topic, from time.Time, n, copies int) (meant []string) {
	t.Helper()
	var all []*kgo.Record
	for i := range n * copies {
		r := &kgo.Record{Topic: to.name, Value: []byte(`{"sensor":"hall","celsius":21}`), Timestamp: from.Add(time.Duration(i/copies) * time.Millisecond)}
		all = append(all, r)
		if i%copies == 0 {
			meant = append(meant, reading(r))
		}
	}
	if err := to.client.ProduceSync(t.Context(), all...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return meant
}

// MirrorMaker is killed before it has saved an offset, so it copies the whole topic again. The messages
// are equal but for their timestamps.
func TestMirrorMaker(t *testing.T) {
	c := begin(t, "mvn")
	const remedy = "producer.override.batch.size=0"
	if !strings.Contains(readFile(t, pagePath), "`"+remedy+"`") {
		t.Fatal("the page does not name", remedy)
	}
	worker, both := newWorker(t, c, "mirrormaker"), sides(t, c, mirrorMaker.settings(t))
	source, doubled := newTopic(t, c, "readings", 1, nil), newTopic(t, c, "doubled", 1, nil)
	var mirrors [2]mirror
	for i, s := range both {
		mirrors[i] = addMirror(t, c, worker, s.name, source.name, s, mirrorMaker.program(t))
	}
	begun := time.Now().Add(-time.Hour)
	meant := measure(t, source, begun, 600, 1)
	p := worker.start(t)
	p.await(t, "it copies", func() bool { return min(len(mirrors[alone].copy.read(t)), len(mirrors[gated].copy.read(t))) >= 300 })
	p.Kill()

	// In the second topic each message is twice, so Oncegate shortens each batch.
	starved := addMirror(t, c, worker, "starved", doubled.name, both[gated], mirrorMaker.program(t))
	cured := addMirror(t, c, worker, "cured", doubled.name, both[gated], mirrorMaker.program(t)+remedy)
	once := measure(t, doubled, begun, 300, 2)
	meant = append(meant, measure(t, source, begun.Add(time.Minute), 400, 1)...)
	lacks := func(m mirror, meant []string) int { return count(meant, m.copy.names(t, reading)).missing }
	p = worker.start(t)
	p.await(t, "no message is missing", func() bool {
		return lacks(mirrors[alone], meant)+lacks(mirrors[gated], meant)+lacks(starved, once)+lacks(cured, once) == 0
	})
	stopped(t, "MirrorMaker 2", count(meant, mirrors[alone].copy.names(t, reading)), count(meant, mirrors[gated].copy.names(t, reading)))

	// MirrorMaker notes about one offset in 100.
	p.await(t, "the remedy translates offsets", func() bool { return cured.synced(t, doubled) >= 350 })
	if n := starved.synced(t, doubled); n >= 350 {
		t.Errorf("offset %d is translated without the remedy, so the page is wrong", n)
	}
	measure(t, doubled, begun.Add(time.Minute), 300, 1)
	p.await(t, "whole batches are translated again", func() bool { return starved.synced(t, doubled) >= 600 })
	mirrors[gated].synced(t, source)
	p.stop(t)
}
