package cli

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// ask returns the body of a response. With another host than localhost, the caller counts as a stranger.
func (w *watched) ask(host, path string) string {
	w.t.Helper()
	request, err := http.NewRequestWithContext(w.t.Context(), http.MethodGet, "http://"+w.admin+path, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	request.Host = host
	r, err := http.DefaultClient.Do(request)
	if err != nil {
		w.t.Fatal(err)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		w.t.Fatal(err)
	}
	return string(body)
}

func TestEachPodListsTheOpenConflicts(t *testing.T) {
	t.Parallel()
	const rule, local, stranger = "IDEMPOTENCY_KEYS=payments json:id enforce ignore=json:sent", "localhost", "another-pod"
	const search, id = "/api/waiting?topic=payments&id=", `"id":"pay-one"`
	broker, store := clitest.Broker(t, "payments"), redis.Start(t)
	shared := "IDEMPOTENCY_STORE=redis://" + store.Addr
	pod := startWatchedBefore(t, broker, rule, shared, "STATUS_PAGE=all")
	silent := startWatchedBefore(t, broker, rule, shared, "LOOKUP=off")
	wait.Until(t, "none waits", func() bool { return strings.Contains(pod.ask(local, search+"pay-one"), `"waits":false`) })

	job := clitest.Producer(t, clitest.GateBefore(t, broker, rule))
	clitest.Produce(t, job, "payments", clitest.Payment("pay-one", "acct-secret", 5, 0))
	clitest.Produce(t, job, "payments", clitest.Payment("pay-one", "acct-secret", 6, 1))
	if got := pod.ask(local, search+"pay-one"); strings.Contains(got, "false") {
		t.Errorf("just after the topic's first conflict, another pod says %s", got)
	}
	const row = `"topic":"payments","dead_letter":"oncegate-conflicts.PAYMENTS","partition":0,"offset":0,"differs_in":["json:amount"],`
	for _, c := range []struct {
		pod        *watched
		host, want string
	}{{pod, local, id}, {pod, stranger, "LOOKUP=all"}, {silent, local, "LOOKUP=off"}} {
		var got string
		wait.Until(t, "it is listed", func() bool {
			got = c.pod.ask(c.host, "/api/conflicts")
			return strings.Contains(got, row)
		})
		if !strings.Contains(got, c.want) || strings.Contains(got, "pay-one") != (c.want == id) || strings.Contains(got, "secret") {
			t.Errorf("want %s in %s", c.want, got)
		}
	}
	for _, c := range []struct{ host, path, want string }{
		{local, search + "pay-one", `{"waits":true}`},
		{local, search + "pay-two", `{"waits":false}`},
		{local, search + strings.Repeat("a", 1000) + "%E2%80%A6", "only the start of a long id"},
		{local, "/api/waiting?topic=clicks&id=a", "no rule"},
		{local, "/api/waiting?topic=payments", "id is missing"},
		{stranger, search + "pay-one", "LOOKUP=all"},
	} {
		if got := pod.ask(c.host, c.path); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.path, got, c.want)
		}
	}
	entry := store.Get(store.Keys(t, "oncegate:conflicts:*")[0])
	if strings.Contains(entry, "pay-one") || strings.Contains(entry, "secret") {
		t.Errorf("the store has %s", entry)
	}
}

func TestASearchCannotTellOfDroppedConflicts(t *testing.T) {
	t.Parallel()
	pod := startWatchedBefore(t, clitest.Broker(t, "payments"), "IDEMPOTENCY_KEYS=payments json:id enforce conflict=drop")
	if got := pod.ask("localhost", "/api/waiting?topic=payments&id=a"); !strings.Contains(got, "conflict=drop") {
		t.Errorf("it says %s", got)
	}
}
