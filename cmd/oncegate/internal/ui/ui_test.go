// Package ui tests the status page in a real browser.
package ui

import (
	"context"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"golang.org/x/sync/errgroup"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/cli"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/demo"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/raw"
	"github.com/oncegate/oncegate/test/kit/wait"
)

var images = flag.String("images", "", "write status.png and status-dark.png into this folder; takes two minutes more")

func TestMain(m *testing.M) { os.Exit(clitest.Main(m, cli.Run)) }

// tab is a browser's tab that shows the page.
type tab struct {
	t   *testing.T
	ctx context.Context

	mu       sync.Mutex
	errors   []string // on the console
	requests []string // URLs
}

// browser returns the path of a browser that chromedp can drive.
func browser(t *testing.T) string {
	t.Helper()
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	kafka.RequireTools(t, kafka.Tool("chromium"))
	return ""
}

func newTab(t *testing.T) *tab {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(browser(t)), chromedp.DisableGPU, chromedp.WindowSize(1280, 900),
		// The browser can reach only this machine. A page that loads anything else fails.
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"),
	)
	if os.Geteuid() == 0 { // as in containers
		options = append(options, chromedp.NoSandbox)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 9*time.Minute)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, options...)
	t.Cleanup(cancel)
	b := &tab{t: t}
	b.ctx, cancel = chromedp.NewContext(ctx, chromedp.WithListener(b.note))
	t.Cleanup(cancel)
	return b
}

func (b *tab) note(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		b.errors = append(b.errors, e.ExceptionDetails.Text)
	case *runtime.EventConsoleAPICalled:
		b.errors = append(b.errors, fmt.Sprint("console.", e.Type))
	case *log.EventEntryAdded:
		b.errors = append(b.errors, e.Entry.Text)
	case *network.EventRequestWillBeSent:
		b.requests = append(b.requests, e.Request.URL)
	}
}

// complaints returns everything that was written to the console.
func (b *tab) complaints() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.errors)
}

func (b *tab) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, steps...); err != nil {
		b.t.Fatal(err)
	}
}

// eval returns the value of a JavaScript expression.
func eval[T any](b *tab, expression string) T {
	b.t.Helper()
	v, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](expression))
	if err != nil {
		b.t.Fatalf("%s: %v", expression, err)
	}
	return v
}

// until waits for a JavaScript expression to be true.
func (b *tab) until(what, expression string) {
	b.t.Helper()
	if !wait.For(wait.Limit, func() bool { return eval[bool](b, expression) }) {
		b.t.Fatalf("it never came true that %s; the page says\n%s\nand the console %q", what, eval[string](b, "document.body.innerText"), b.complaints())
	}
}

// front runs a proxy in front of the page. The test can close it and start it again at the same
// address, as if Oncegate restarted.
func front(t *testing.T, address, page string) *http.Server {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	to, err := url.Parse(page)
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Addr: listener.Addr().String(), Handler: httputil.NewSingleHostReverseProxy(to), ReadHeaderTimeout: time.Minute}
	go s.Serve(listener)
	t.Cleanup(func() { s.Close() })
	return s
}

func TestStatusPage(t *testing.T) {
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
	server := front(t, fmt.Sprint("127.0.0.1:", kafka.Ports(t, 1)), page) // no connection takes this port while it is closed
	address := "http://" + server.Addr + "/"

	b.do(chromedp.Navigate(address))
	b.until("it is ready", `document.getElementById('health').innerText === 'No producer yet'`)
	b.until("a newcomer is told what to do", fmt.Sprintf(`document.getElementById('no-producers').innerText.includes('Point one at %s')`, d.Oncegate()))

	writing, end := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	writers.Go(func() {
		if err := d.KeepWriting(writing); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() { end(); writers.Wait() })

	const number = `Number(document.getElementById('stopped').innerText.replace(',', ''))`
	b.until("duplicates are stopped", number+" > 0")
	b.until("the number grows", fmt.Sprintf("%s > %d", number, eval[int](b, number)))
	b.until("each producer is there once", `rows().length === 3 && document.getElementById('count').innerText === '3'`+helpers)
	b.until("the plots have something to show", `document.querySelector('#protected-plot path').getAttribute('d') !== ''`)
	b.until("it is told which duplicate was stopped, and why", `/payments|orders/.test(document.querySelector('#last li').innerText) && /Oncegate|idempotent/.test(document.querySelector('#last li small').innerText)`)
	b.until("Kafka's own merit is apart", `/[0-9] sent again \(Kafka would have stopped these, too\)/.test(document.getElementById('harmless').innerText)`)
	b.until("each promise has its limit", `['Library’s retries stored once', 'Equal retries stored once'].every(p => rows().some(r => r.includes(p)))`+helpers)
	b.until("the broker is there", `document.getElementById('brokers').innerText.includes('Broker 0')`)

	t.Run("a row opens to its partitions", func(t *testing.T) {
		const opener = `.open:not([hidden])`
		b.do(chromedp.Focus(chromedp.CSS(opener)), chromedp.KeyEvent("\r"))
		b.until("they are listed", `rows().filter(r => /partition \d/.test(r)).length === 3 && document.activeElement.ariaExpanded === 'true'`+helpers)
		b.do(chromedp.KeyEvent("\r"))
		b.until("they are gone", `rows().length === 3`+helpers)
	})
	t.Run("client ids are text", func(t *testing.T) {
		c, err := raw.Dial(d.Oncegate(), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.ClientID = `<img src=x onerror=alert(1)>`
		if _, err := c.Ask(raw.Request(&raw.Batch{Topic: "orders", PID: -1, Epoch: -1, First: -1, Values: [][]byte{{1}}})); err != nil {
			t.Fatal(err)
		}
		b.until("it is shown as it is", `rows().some(r => r.includes('<img src=x'))`+helpers)
	})
	t.Run("search", func(t *testing.T) {
		b.do(chromedp.SendKeys(chromedp.ID("search"), "CLICKS acks"))
		b.until("one is left", `rows().length === 1 && rows()[0].includes('Not protected')`+helpers)
		b.do(chromedp.SendKeys(chromedp.ID("search"), "xyz"))
		b.until("none is left", `rows().length === 0 && document.getElementById('no-producers').innerText === 'No producer matches “CLICKS acksxyz”.'`+helpers)
		b.do(chromedp.Navigate(address))
		b.until("all are back", `rows().length >= 3`+helpers)
	})
	t.Run("sort by keyboard", func(t *testing.T) {
		b.do(chromedp.Focus(chromedp.CSS("[data-sort=client]")), chromedp.KeyEvent("\r"))
		b.until("the names rise", `head('client') === 'ascending' && sorted(1)`+helpers)
		b.do(chromedp.KeyEvent("\r"))
		b.until("the names fall", `head('client') === 'descending' && sorted(-1)`+helpers)
	})
	t.Run("looks", func(t *testing.T) {
		var backs []string
		for _, scheme := range []string{"light", "dark"} {
			b.scheme(scheme)
			backs = append(backs, eval[string](b, `getComputedStyle(document.body).backgroundColor`))
			for _, width := range []int64{360, 800, 1280} {
				b.do(chromedp.EmulateViewport(width, 900))
				if wide := eval[int64](b, `document.documentElement.scrollWidth`); wide > width {
					t.Errorf("%s: the page is %d wide where there is room for %d", scheme, wide, width)
				}
				if pale := eval[[]string](b, contrast); len(pale) > 0 {
					t.Errorf("%s, %d wide: these are hard to read: %s", scheme, width, strings.Join(pale, "; "))
				}
			}
		}
		if backs[0] == backs[1] {
			t.Errorf("light and dark look the same: %s", backs[0])
		}
	})
	t.Run("thousands of producers", func(t *testing.T) {
		crowd(t, d.Oncegate(), 2000)
		b.do(chromedp.Navigate(address + "?q=crowd"))
		b.until("all are counted, and 50 are listed", `document.getElementById('count').innerText.startsWith('2,000 of') && rows().length === 50`+helpers)
		b.do(chromedp.Focus(chromedp.ID("more")), chromedp.KeyEvent("\r"))
		b.until("more are listed", `rows().length === 150`+helpers)
		b.do(chromedp.Navigate(address + "?q=crowd&sort=-client"))
		b.until("all are sorted, not only the listed ones", `rows().length === 50 && rows()[0].includes('crowd-1999')`+helpers)
		b.do(chromedp.Navigate(address), chromedp.SendKeys(chromedp.ID("search"), "crowd-12"))
		b.until("all are searched", `document.getElementById('count').innerText.startsWith('100 of') && rows().every(r => r.includes('crowd-12'))`+helpers)
	})

	if all := b.complaints(); len(all) > 0 {
		t.Errorf("the console says\n%s", strings.Join(all, "\n"))
	}
	b.mu.Lock()
	for _, url := range b.requests {
		if !strings.HasPrefix(url, address) && !strings.HasPrefix(url, "data:") {
			t.Errorf("the page asks for %s", url)
		}
	}
	b.mu.Unlock()

	server.Close()
	b.until("the page says that Oncegate is gone", `document.getElementById('health').innerText === 'No connection' && document.getElementById('trouble').innerText.startsWith('Oncegate does not answer.')`)
	front(t, server.Addr, page)
	b.until("it comes back by itself", `document.getElementById('health').innerText === 'Not protected' && document.getElementById('trouble').hidden`)
}

func (b *tab) scheme(name string) {
	b.t.Helper()
	_, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: name}},
	})
	if err != nil {
		b.t.Fatal(err)
	}
}

// crowd has count clients write one message each. Their ids are crowd-0000, crowd-0001 and so on.
func crowd(t *testing.T, address string, count int) {
	t.Helper()
	var clients errgroup.Group
	clients.SetLimit(20)
	for n := range count {
		clients.Go(func() error {
			c, err := raw.Dial(address, time.Minute)
			if err != nil {
				return err
			}
			defer c.Close()
			c.ClientID = fmt.Sprintf("crowd-%04d", n)
			_, err = c.Ask(raw.Request(&raw.Batch{Topic: "orders", PID: -1, Epoch: -1, First: -1, Values: [][]byte{{1}}}))
			return err
		})
	}
	if err := clients.Wait(); err != nil {
		t.Fatal(err)
	}
}
