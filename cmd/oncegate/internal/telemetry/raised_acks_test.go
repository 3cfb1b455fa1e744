package telemetry

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/raw"
)

// The leader answers late, as it does while a follower is dead.
func TestThePageNamesRaisedAcks(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		acks    int16
		brokers int
		want    []string
	}{
		"acks=1":     {1, 2, []string{"probably for a replica", "RAISE_ACKS=off", "mail"}},
		"acks=all":   {-1, 2, nil},
		"one broker": {1, 1, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newPage(t, func(c *proxy.Config) { c.BrokerBase, c.BrokerCount = kafka.Ports(t, 2), 2 })
			if c.brokers == 2 {
				if _, _, err := r.broker.AddNode(1, 0); err != nil {
					t.Fatal(err)
				}
				if err := r.broker.MoveTopicPartition(topic, 0, 0); err != nil {
					t.Fatal(err)
				}
			}
			r.eventually("the brokers are known", func() bool { return len(r.proxy.Brokers()) == c.brokers })
			conn, err := raw.Dial("127.0.0.1:"+portOf(r.proxy, 0), time.Minute)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			conn.ClientID = "mail"
			request := raw.Request(batch(-1, 0, "a"))
			request.Acks = c.acks
			time.AfterFunc(4*time.Second, r.hold())
			if _, err := conn.Ask(request); err != nil {
				t.Fatal(err)
			}
			r.await(notice.Protected, c.want...)
		})
	}
}

func portOf(p *proxy.Proxy, node int32) string {
	for _, b := range p.Brokers() {
		if b.ID == node {
			return strconv.Itoa(b.Port)
		}
	}
	return ""
}

func TestDuplicatesDuringAWaitForAReplicaNameIt(t *testing.T) {
	t.Parallel()
	now, moved := time.Now(), notice.RetryToOtherPartition
	all := []sign{
		{Topic: "logs", kind: notice.SlowReplica, last: now},
		{Topic: "logs", kind: moved, last: now.Add(-6 * time.Second)},
		{Topic: "logs", kind: moved, last: now.Add(-time.Hour)},
		{Topic: "other", kind: moved, last: now},
	}
	blameRaisedAcks(all)
	for i, want := range []bool{false, true, false, false} {
		if strings.Contains(all[i].remedy, "RAISE_ACKS=off") != want {
			t.Errorf("sign %d has the remedy %q", i, all[i].remedy)
		}
	}
}
