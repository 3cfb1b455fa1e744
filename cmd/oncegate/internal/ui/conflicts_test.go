package ui

import (
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// startPod runs a whole Oncegate. It returns its address, and that of its page.
func startPod(t *testing.T, broker string, settings ...string) (address, page string) {
	t.Helper()
	address = clitest.GateBefore(t, broker, settings...)
	return address, fmt.Sprintf("http://127.0.0.1:%d/", netip.MustParseAddrPort(address).Port()+3)
}

// says waits until an element's text matches a regular expression of JavaScript.
func (b *tab) says(id, pattern string) {
	b.t.Helper()
	const matches = `(e => !!e?.checkVisibility() && new RegExp(%q).test(e.innerText.replace(/\s+/g, ' ')))(document.getElementById(%q))`
	b.until(id+" says "+pattern, fmt.Sprintf(matches, pattern, id))
}

// copyAndRun copies the command in an element by keyboard, and runs it in a shell without any setting.
func (b *tab) copyAndRun(id string, code int, texts ...string) {
	b.t.Helper()
	b.do(chromedp.Focus(chromedp.CSS("#"+id+" .copy")), chromedp.KeyEvent("\r"))
	b.says(id, "Copied")
	b.do(chromedp.Focus(chromedp.ID("search")))
	if _, err := chromedp.Call(b.ctx, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "keyDown", Commands: []string{"paste"}}); err != nil {
		b.t.Fatal(err)
	}
	line := eval[string](b, `(field => { const text = field.value; field.value = ''; field.oninput(); return text; })(document.getElementById('search'))`)
	inFront, command, _ := strings.Cut(line, "oncegate ")
	settings, err := exec.Command("sh", "-c", `printf '%s\n' `+inFront).Output()
	if err != nil || command == "" {
		b.t.Fatalf("the clipboard has %q: %v", line, err)
	}
	b.t.Run("the command in "+id, func(t *testing.T) {
		clitest.Set(t, strings.FieldsFunc(string(settings), func(c rune) bool { return c == '\n' })...)
		clitest.Expect(t, command, code, texts...)
	})
}

func TestThePageNamesWhatWaits(t *testing.T) {
	const rule, odd = "IDEMPOTENCY_KEYS=payments json:id enforce", "<i>a+b #&"
	b, broker, store := newTab(t), clitest.Broker(t, "payments"), redis.Start(t)
	shared := "IDEMPOTENCY_STORE=redis://" + store.Addr
	address, page := startPod(t, broker, rule, shared)
	shop, retrier := clitest.Producer(t, address, kgo.ClientID("shop")), clitest.Producer(t, address, kgo.ClientID("retrier"))
	clean := clitest.Payment("pay-1", "secret", 5, 0)
	clitest.Produce(t, shop, "payments", clean, clitest.Payment("pay-2", "secret", 5, 0), clitest.Payment(odd, "secret", 5, 0))
	clitest.Produce(t, retrier, "payments", clitest.Payment("pay-2", "secret", 9900, 1))
	clitest.Produce(t, retrier, "payments", clitest.Payment(odd, "secret", 5, 1))
	for range 30 {
		clitest.Produce(t, shop, "payments", clean)
	}
	const time, waits = `\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC`, "Another message with this id waits"
	const second = `pay-2 payments json:amount, json:sent ` + time + ` 0/0 in oncegate-conflicts.PAYMENTS`

	b.do(chromedp.Navigate(page))
	b.says("waiting", `Open conflicts: 2 .* <i>a\+b #& payments json:sent `+time+` 0/1 in \S+ `+second)
	b.says("last-conflicts", "retrier payments")
	b.says("notices", "What to do: run the command .* Also, if a true repeat has a new time")
	b.until("only the sender is red", `rows().some(r => /retrier[^]*Messages may be lost/.test(r)) && rows().some(r => /shop[^]*Each id stored once/.test(r))
		&& document.querySelectorAll('.promise.lost, .promise.weaker').length === 1`+helpers)
	b.until("no value is shown", `!/secret|9900/.test(document.getElementById('waiting').innerText + document.getElementById('notices').innerText)`)
	b.until("each field has a label that can be seen", `[...document.querySelectorAll('input')].every(i => i.labels[0].offsetWidth > i.offsetWidth)`)
	b.copyAndRun("rules", 1, "pay-2")

	b.do(chromedp.Focus(chromedp.CSS("#waiting a")), chromedp.KeyEvent("\r"))
	b.says("lookup", `The id “<i>a\+b #&” in payments .*Stored: partition 0 .* until `+time+`\. `+waits)
	b.copyAndRun("lookup", 0, "1 missing")
	b.checkLooks("waiting")
	link := strings.TrimPrefix(eval[string](b, `document.querySelector('#lookup-about a').href`), page)

	// A pod that starts later knows no client, and reads the same from Kafka.
	_, later := startPod(t, broker, rule, shared)
	b.do(chromedp.EmulateViewport(1280, 600), chromedp.Navigate(later+link))
	b.says("waiting", "Open conflicts: 2 .*"+second)
	b.says("lookup", waits)
	b.until("the answer is in sight", `document.getElementById('lookup-waits').getBoundingClientRect().bottom <= innerHeight`)

	clitest.Set(t, "UPSTREAM_BROKERS="+broker, rule)
	clitest.Expect(t, "restore --topic payments --letter 0/1 --dismiss", 0)
	b.says("waiting", "Open conflicts: 1 [^<]*"+second)
	b.says("lookup", "No other message with this id waits")

	store.Kill()
	b.do(chromedp.Focus(chromedp.CSS("#waiting a")), chromedp.KeyEvent("\r"))
	b.says("lookup", "The id “pay-2” .* can’t tell whether it is stored: .*"+waits)

	_, closed := startPod(t, broker, rule, "LOOKUP=off")
	b.do(chromedp.Navigate(closed + "#topic=payments&id=pay-1"))
	b.says("waiting", "not shown with LOOKUP=off.* not shown payments json:amount, json:sent")
	b.says("lookup", "The lookup is switched off")
	b.until("no id is shown", `!document.body.innerHTML.includes('pay-2')`)
	clitest.Expect(t, "restore --topic payments --letter 0/0", 0)
	b.until("the list is gone", `document.getElementById('waiting').hidden`)
}

func TestWithoutARuleThePageSaysWhatIsProtected(t *testing.T) {
	b := newTab(t)
	address, page := startPod(t, clitest.Broker(t, "payments"))
	clitest.Produce(t, clitest.Producer(t, address), "payments", clitest.ManyPayments("pay", 200, 0)...)
	b.do(chromedp.Navigate(page))
	b.says("verdict", "^Protected .* Only retries are protected.* after a crash, is stored twice.*IDEMPOTENCY_KEYS.* --topic payments --suggest")
	b.copyAndRun("no-rule", 0, "json:id")
	b.until("one write gives a bar", `document.querySelector('#latency-plot path').getBBox().height > 30`)
	b.checkLooks("no rule")
}

// A browser has six connections to one address, for all its tabs.
func TestTheSearchAnswersBesideManyTabs(t *testing.T) {
	b := newTab(t)
	_, page := startPod(t, clitest.Broker(t, "payments"), "IDEMPOTENCY_KEYS=payments json:id enforce")
	b.do(chromedp.Navigate(page))
	for range 7 {
		ctx, cancel := chromedp.NewContext(b.ctx)
		t.Cleanup(cancel)
		b = &tab{t: t, ctx: ctx}
		b.do(chromedp.Navigate(page))
		b.says("lookup", "Find a message")
	}
	b.do(chromedp.SendKeys("#lookup-id", "pay-1\r"))
	b.says("lookup", "The id “pay-1” in payments .*(Not known|can’t tell)")
}
