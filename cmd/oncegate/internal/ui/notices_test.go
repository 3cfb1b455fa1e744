package ui

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/demo"
	"github.com/oncegate/oncegate/test/raw"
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
	b.until("nothing is amiss", `document.getElementById('health').innerText === 'Ready' && document.getElementById('weak').hidden`)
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
	b.until("it is named", `/acks=0[^]*<img src=x>[^]*set acks=all/.test(document.getElementById('weak').innerText)`)
}
