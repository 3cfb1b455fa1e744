package ui

import (
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/demo"
	"github.com/oncegate/oncegate/test/kit/raw"
)

// A client id neither stretches the page nor turns its text around.
func TestOddClientID(t *testing.T) {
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
	id := "odd\x1b\u202e" + strings.Repeat("W", 5000)
	// The demo's network loses answers, so any request may fail.
	send := func() {
		c, err := raw.Dial(d.Oncegate(), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.ClientID = id
		if pid, err := c.ProducerID(); err == nil {
			for range 2 {
				c.Ask(raw.Request(&raw.Batch{Topic: "orders", PID: pid, Values: [][]byte{{1}}}))
			}
		}
	}
	b.do(chromedp.Navigate("http://" + front(t, "127.0.0.1:0", page).Addr + "/"))
	for range 5 {
		send()
	}
	b.until("its duplicate is listed", `document.getElementById('last').innerText.includes('odd')`)
	for _, width := range []int64{360, 800, 1280} {
		b.do(chromedp.EmulateViewport(width, 900))
		if wide := eval[int64](b, `document.documentElement.scrollWidth`); wide > width {
			t.Errorf("the page is %d wide where there is room for %d", wide, width)
		}
	}
	if name := eval[string](b, `document.querySelector('#last b').innerText`); !strings.HasPrefix(name, `odd\u001b\u202eW`) || len(name) > 200 {
		t.Errorf("it is shown as %.300q", name)
	}
}
