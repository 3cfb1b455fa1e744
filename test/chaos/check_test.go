package chaos

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/referee"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// logName is the file with the topic's records, in the same folder as the histories of a
// run. It has one JSON object in each line, partition after partition.
const logName = "log.jsonl"

// stored is one line of this file.
type stored struct {
	audit.Place
	Key   string `json:"key,omitempty"`
	Value string `json:"value"`
}

// readLog copies the whole topic into a folder.
func readLog(t *testing.T, c *kafka.Cluster, topic, dir string) {
	t.Helper()
	// A broker may still be storing requests from connections that are closed by now.
	time.Sleep(200 * time.Millisecond)
	c.AwaitInSync(t, topic)
	file, err := os.Create(filepath.Join(dir, logName))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	out := bufio.NewWriter(file)
	lines := json.NewEncoder(out)
	eachStored(t, c, topic, func(s stored) {
		if err := lines.Encode(s); err != nil {
			t.Fatal(err)
		}
	})
	if err := out.Flush(); err != nil {
		t.Fatal(err)
	}
}

// eachStored reads a topic directly from Kafka, partition after partition.
func eachStored(t *testing.T, c *kafka.Cluster, topic string, do func(stored)) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	log, err := audit.OpenTopic(ctx, client, topic, audit.Selection{})
	if err != nil {
		t.Fatal(err)
	}
	for e, err := range log.Entries(ctx) {
		if err != nil {
			t.Fatal(err)
		}
		do(stored{e.Place(), string(e.Key), string(e.Value)})
	}
}

// judge compares a lane's history with the log, both from their files.
func judge(dir, lane string) (*referee.Report, error) {
	h, err := referee.LoadHistory(filepath.Join(dir, lane+".jsonl"))
	if err != nil {
		return nil, err
	}
	checker, err := referee.NewChecker(h)
	if err != nil {
		return nil, err
	}
	err = eachLine(filepath.Join(dir, logName), func(s stored) {
		checker.Add(audit.Entry{Partition: s.Partition, Offset: s.Offset, Key: []byte(s.Key), Value: []byte(s.Value), ProducerID: -1, Sequence: -1})
	})
	return checker.Report(), err
}

// eachLine reads a file of JSON objects.
func eachLine[T any](path string, do func(T)) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	for lines := json.NewDecoder(bufio.NewReader(file)); ; {
		var x T
		if err := lines.Decode(&x); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		do(x)
	}
}

// brokenOutside counts a lane's broken acknowledgements: the log has the record at another
// place, or not at all. It leaves out those that were given while Kafka was losing records.
func brokenOutside(dir, lane string, losing span) (n int, err error) {
	type content struct{ key, value string }
	there := make(map[content][]audit.Place)
	if err := eachLine(filepath.Join(dir, logName), func(s stored) {
		c := content{s.Key, s.Value}
		there[c] = append(there[c], s.Place)
	}); err != nil {
		return 0, err
	}
	type event struct {
		Event, Client, Error, Key string
		Value                     *string
		Seq                       int64
		At                        time.Time
		audit.Place
	}
	equal := make(map[referee.Record]content)
	err = eachLine(filepath.Join(dir, lane+".jsonl"), func(a event) {
		r := referee.Record{Client: a.Client, Seq: a.Seq}
		if a.Value != nil {
			equal[r] = content{a.Key, *a.Value}
		}
		if a.Event != "ack" || a.Error != "" {
			return
		}
		c, ok := equal[r]
		if !ok {
			c = content{"", string(r.Value(0))}
		}
		places := there[c]
		if slices.Contains(places, a.Place) || len(places) > 0 && a.Offset < 0 {
			return
		}
		if a.At.Before(losing.From) || a.At.After(losing.To) {
			n++
		}
	})
	return n, err
}

// An unclean election may break acknowledgements that were given just before it. No other
// acknowledgement may be broken.
func TestBrokenOutside(t *testing.T) {
	dir := t.TempDir()
	write := func(name string, lines ...string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.Join(lines, "\n")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write(logName, `{"partition":0,"offset":1,"value":"c:1"}`, `{"partition":0,"offset":2,"value":"c:2"}`)
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	losing := span{From: at, To: at.Add(time.Second)}
	for _, c := range []struct {
		seq, offset int
		at          time.Duration
		broken      int
	}{
		{1, 1, -time.Hour, 0},
		{1, -1, -time.Hour, 0}, // the offset is unknown
		{1, 2, -time.Hour, 1},
		{1, 2, time.Millisecond, 0},
		{1, 2, time.Hour, 1},
		{3, 3, -time.Hour, 1},
		{3, 3, time.Millisecond, 0},
		{3, -1, time.Hour, 1},
	} {
		write("lane.jsonl", fmt.Sprintf(`{"event":"ack","client":"c","seq":%d,"partition":0,"offset":%d,"at":%q}`, c.seq, c.offset, at.Add(c.at).Format(time.RFC3339Nano)))
		if n, err := brokenOutside(dir, "lane", losing); err != nil || n != c.broken {
			t.Errorf("%+v: %d (%v)", c, n, err)
		}
	}
}
