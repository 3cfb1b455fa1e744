package telemetry

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/kafka/records"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/test/kit/raw"
)

// retriesElsewhere sends a message that gets no acknowledgement, and then again to another partition.
func retriesElsewhere(r *rig) {
	c, b := r.dial("mail"), batch(-1, 0, "a")
	release := r.hold()
	r.send(c, b)
	r.want("oncegate_in_flight_batches", 1)
	c.Close()
	r.want("oncegate_open_batches", 1)
	release()
	r.eventually("its connection is over", func() bool { return r.value("oncegate_connections") == 0 })
	b.Partition = 1
	r.produce(r.dial("mail"), b)
	r.want(`oncegate_exceptions_total{why="other_partition"}`, 1)
}

// A producer whose retries are stored twice loses its promise. Others keep theirs.
func TestRetryToAnotherPartitionIsShown(t *testing.T) {
	t.Parallel()
	r := newPage(t)
	retriesElsewhere(r)
	r.produce(r.dial("other"), batch(-1, 0, "b"))
	s := r.state("")
	for _, p := range s.Producers {
		if lost := p.Promise == "none" && strings.Contains(p.Why, "another partition"); lost != (p.ClientID == "mail") || p.Notice != "" {
			t.Errorf("the page has %+v", p)
		}
	}
	if len(s.Producers) != 3 || s.Totals.Messages.NotStopped != 1 || len(s.Notices) != 1 || !strings.Contains(s.Notices[0].Remedy, "record key") {
		t.Errorf("the page has %+v, %+v and %+v", s.Producers, s.Totals, s.Notices)
	}
}

// The headline counts messages, while the older counter still counts batches. An offset of −1 weakens no promise.
func TestDuplicatesAreMessages(t *testing.T) {
	t.Parallel()
	r := newPage(t, func(c *proxy.Config) {
		c.IDs = idtable.Config{Rules: []idtable.Rule{{Topics: topic, By: records.ByContent}}, Window: time.Hour, Bytes: 1 << 20}
	})
	letters := func(text string) *raw.Batch {
		b := batch(-1, 0, "")
		b.Values = nil
		for _, letter := range []byte(text) {
			b.Values = append(b.Values, []byte{letter})
		}
		return b
	}
	r.produce(r.dial("first"), letters("abcde"))
	r.produce(r.dial("second"), letters("acef"))
	s := r.state("sort=client")
	if s.Totals.DuplicatesStopped != 3 || s.Totals.RetriesAnswered != 1 || r.value(`oncegate_duplicates_stopped_total{how="id"}`) != 3 {
		t.Errorf("totals: %+v", s.Totals)
	}
	if s.Verdict.Level != notice.Protected || s.Totals.Messages.Exceptions["unknown_offset"] == 0 {
		t.Errorf("the page has %+v and %+v", s.Verdict, s.Totals)
	}
	if len(s.Producers) != 2 || s.Producers[0].Notice+s.Producers[1].Notice != "" || len(s.Notices) != 0 {
		t.Errorf("the page has %+v and %+v", s.Producers, s.Notices)
	}
}

// A notice lists only a hundred clients, but it shows in the rows of all whom it concerns.
func TestRowsBeyondANoticesList(t *testing.T) {
	t.Parallel()
	const clients = 110
	r := newPage(t, func(c *proxy.Config) {
		c.IDs = idtable.Config{Rules: []idtable.Rule{{Topics: topic, By: records.ByContent, Observe: true}}, Window: time.Hour, Bytes: 1 << 20}
	})
	r.produce(r.dial("first"), batch(-1, 0, "a"))
	for i := range clients {
		c := r.dial(fmt.Sprint("repeats-", i))
		r.produce(c, batch(-1, 0, "a"))
		c.Close()
	}
	s := r.state("limit=500")
	if len(s.Producers) != clients+1 || len(s.Notices) != 1 || !s.Notices[0].More {
		t.Fatalf("the page has %d producers, and %+v", len(s.Producers), s.Notices)
	}
	for _, p := range s.Producers {
		if (p.Notice == "") != (p.ClientID == "first") {
			t.Errorf("the page has %+v", p)
		}
	}
}

// The notice about forgotten ids names the rule's topics as the rule does, perhaps by a pattern.
func TestForgottenIDsWeakenThePromise(t *testing.T) {
	t.Parallel()
	for name, topics := range map[string]string{
		"name":      topic,
		"pattern":   topic + "*",
		"long list": strings.Repeat("another,", 50) + topic,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newPage(t, func(c *proxy.Config) {
				c.IDs = idtable.Config{Rules: []idtable.Rule{{Topics: topics, By: records.ByContent}}, Window: time.Hour, Bytes: 3 * ids.IDBytes}
			})
			c := r.dial("mail")
			for _, value := range []string{"a", "b", "c", "d", "e"} {
				r.produce(c, batch(-1, 0, value))
			}
			r.eventually("the page has the notice", func() bool { return len(r.state("").Notices) > 0 })
			if s := r.state(""); len(s.Producers) != 1 || !strings.Contains(s.Producers[0].Notice, "ids were forgotten") {
				t.Errorf("the page has %+v and %+v", s.Producers, s.Notices)
			}
		})
	}
}
