package ui

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/oncegate/oncegate/test/kit/fake"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
)

func TestTheSearchBoxFindsAnID(t *testing.T) {
	b, broker := newTab(t), fake.Start(t, kfake.SeedTopics(1, "payments"))
	address, page := startPod(t, broker.ListenAddrs()[0], "IDEMPOTENCY_KEYS=payments json:id enforce")
	c, err := raw.Dial(address, wait.Limit)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	values := [][]byte{[]byte(`{"id":"pay-1"}`), []byte(`{"id":"a+b <i>"}`)}
	if _, err := c.Ask(raw.Request(&raw.Batch{Topic: "payments", PID: -1, Epoch: -1, First: -1, Values: values})); err != nil {
		t.Fatal(err)
	}
	b.do(chromedp.Navigate(page))
	b.until("the only topic is filled in", `document.getElementById('lookup-topic').value === 'payments'`)
	b.says("rules", "Open conflicts: 0")
	const says = `document.getElementById('lookup').innerText.replace(/\s+/g, ' ').includes(%q)`
	for id, texts := range map[string][]string{
		" a+b <i> ": {"Stored: partition 0 has a message with this id, at offset 1. The id is known until", "No other message with this id waits", "--topic payments --id 'a+b <i>'"},
		"pay-2":     {"Not known: the rule", "oncegate find --brokers " + broker.ListenAddrs()[0] + " --topic payments --id pay-2"},
	} {
		eval[string](b, `document.getElementById('lookup-id').value = ''`)
		b.do(chromedp.SendKeys("#lookup-id", id+"\r"))
		for _, text := range texts {
			b.until("the page says "+text, fmt.Sprintf(says, text))
		}
	}
	if all := b.complaints(); len(all) > 0 {
		t.Errorf("the console has %q", all)
	}
}
