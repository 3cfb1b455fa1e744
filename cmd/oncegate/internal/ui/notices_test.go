package ui

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/demo"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/raw"
)

// The page names a client that is not protected, as text, and says what to do.
func TestNotices(t *testing.T) {
	b := newTab(t)
	d, err := demo.Start(false)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	page, stop, err := d.ShowPage("v1.2.3")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stop)
	b.do(chromedp.Navigate("http://" + front(t, "127.0.0.1:0", page).Addr + "/"))
	b.until("nothing is amiss", `document.getElementById('health').innerText === 'No producer yet' && document.getElementById('notices').innerText === ''`)
	c, err := raw.Dial(d.Oncegate(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.ClientID = `<img src=x>`
	req := raw.Request(&raw.Batch{Topic: "orders", PID: -1, Epoch: -1, First: -1, Values: [][]byte{{1}}})
	req.Acks = 0
	if _, err := c.Send(req); err != nil {
		t.Fatal(err)
	}
	b.until("it is named", `/acks=0[^]*<img src=x>[^]*set acks=all/.test(document.getElementById('notices').innerText)`)
}

// Nothing stays green about a producer whose retry is stored twice.
func TestRetryToAnotherPartition(t *testing.T) {
	b := newTab(t)
	broker := fake.Start(t, kfake.SeedTopics(2, "payments"))
	address, page := before(t, broker)
	b.do(chromedp.Navigate(page))
	broker.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r := req.ResponseKind().(*kmsg.ProduceResponse)
		r.Topics = []kmsg.ProduceResponseTopic{{Topic: "payments", Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: wire.NotEnoughReplicasAfterAppend, BaseOffset: -1}}}}
		return r, nil, true
	})
	c, err := raw.Dial(address, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.ClientID = "shop"
	for partition := range int32(2) {
		if _, err := c.Ask(raw.Request(&raw.Batch{Topic: "payments", Partition: partition, PID: -1, Epoch: -1, First: -1, Values: [][]byte{{1}}})); err != nil {
			t.Fatal(err)
		}
	}
	b.until("the head says so", `document.getElementById('health').innerText === 'Not protected' && document.querySelectorAll('#notices li').length === 1`)
	b.until("it has the remedy", `/another partition[^]*shop · payments[^]*record key/.test(document.getElementById('notices').innerText)`)
	b.until("it is counted", `document.getElementById('not-stopped').innerText === '1 message probably stored twice'`)
	b.until("the promise is gone", `rows().length > 0 && rows().every(r => /Not protected\s+has sent retries to another partition/.test(r))`+helpers)
}
