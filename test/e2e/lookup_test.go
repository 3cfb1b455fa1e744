package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// receipt is what the example's API has told a caller.
type receipt struct {
	Status    int
	Partition int32
	Offset    int64
}

// startAPIs runs the example's API twice, each beside an Oncegate of its own. It returns their URLs.
func startAPIs(t *testing.T, c *kafka.Cluster, topic string) (urls []string) {
	t.Helper()
	program := filepath.Join(t.TempDir(), "api")
	if out, err := exec.Command("go", "build", "-o", program, "../../examples/payments/api").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	env := []string{"IDEMPOTENCY_KEYS=" + topic + " json:payment_id enforce", "IDEMPOTENCY_STORE=redis://" + redis.Start(t).Addr}
	for range 2 {
		o, address := startOncegate(t, c.Bootstrap(), "127.0.0.1", env...), fmt.Sprint("127.0.0.1:", kafka.Ports(t, 1))
		api := exec.CommandContext(t.Context(), program, "-listen", address, "-oncegate", o.Bootstrap(), "-admin", o.Admin, "-topic", topic)
		api.Stderr = t.Output()
		if err := api.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { api.Wait() })
		url := "http://" + address + "/payments"
		wait.Until(t, "the API listens", func() bool { return post(url, "").Status == http.StatusBadRequest })
		urls = append(urls, url)
	}
	return urls
}

func post(url, payment string) receipt {
	r := receipt{Partition: -1, Offset: -1}
	if response, err := http.Post(url, "application/json", strings.NewReader(payment)); err == nil {
		defer response.Body.Close()
		json.NewDecoder(response.Body).Decode(&r)
		r.Status = response.StatusCode
	}
	return r
}

func paymentOf(id, account, amount int) string {
	return fmt.Sprintf(`{"payment_id":"pay-%d","account":"acct-%d","amount":%d}`, id, account, amount)
}

func TestTheExampleAPI_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	c := newest.Get(t)
	topic := newTopicOf(t, c, 1)
	urls := startAPIs(t, c, topic)
	for n, step := range []struct {
		payment string
		want    receipt
	}{
		{paymentOf(1, 7, 100), receipt{201, 0, 0}},
		{paymentOf(2, 7, 100), receipt{201, 0, 1}},
		{paymentOf(2, 7, 100), receipt{200, 0, 1}},
		{paymentOf(1, 7, 100), receipt{200, 0, 0}},
		{paymentOf(2, 7, 999), receipt{409, 0, 1}},
	} {
		if got := post(urls[n%2], step.payment); got != step.want {
			t.Errorf("%s: got %+v, want %+v", step.payment, got, step.want)
		}
	}
	if stored := entriesOf(t, c, topic); len(stored) != 2 {
		t.Errorf("the topic has %d payments", len(stored))
	}
}

// Twenty callers send one id with two amounts through two Oncegates. In every other round, the amounts go to two partitions.
func TestEachCallerInARaceIsToldWhatTheTopicHas_Slow(t *testing.T) {
	tier.SkipUnlessNamed(t)
	t.Parallel()
	const rounds, callers = 30, 20
	c := newest.Get(t)
	topic := newTopic(t, c)
	urls := startAPIs(t, c, topic)
	sentBy := func(round, caller int) string { return paymentOf(round, round%2*(caller/2%2), 100+caller/2%2) }
	var told [rounds][callers]receipt
	for round := range rounds {
		var racing sync.WaitGroup
		for caller := range callers {
			racing.Go(func() { told[round][caller] = post(urls[caller%2], sentBy(round, caller)) })
		}
		racing.Wait()
	}
	stored := entriesOf(t, c, topic)
	if len(stored) != rounds {
		t.Fatalf("the topic has %d payments, want %d", len(stored), rounds)
	}
	for _, e := range stored {
		var round int
		value := string(e.Record().Value)
		fmt.Sscanf(value, `{"payment_id":"pay-%d"`, &round)
		created := 0
		for caller, got := range told[round] {
			if got.Status == http.StatusCreated {
				created++
			}
			isAccepted := got.Status == http.StatusCreated || got.Status == http.StatusOK
			isRight := isAccepted == (sentBy(round, caller) == value) && (isAccepted || got.Status == http.StatusConflict)
			if !isRight || got.Partition != e.Partition || got.Offset != e.Offset {
				t.Errorf("%s: got %+v, but partition %d has %s at %d", sentBy(round, caller), got, e.Partition, value, e.Offset)
			}
		}
		if created != 1 {
			t.Errorf("%d callers are told that they have created %s", created, value)
		}
	}
}
