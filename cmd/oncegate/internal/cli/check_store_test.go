package cli

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// 600 messages in a new topic count as ten a second. A day of their ids takes 147 MB.
func TestCheckWarnsOfAStoreThatWillBeFull(t *testing.T) {
	t.Parallel()
	k, _ := clitest.Cluster(t)
	fill(t, k, "orders", 600, order)
	server := redis.Start(t, "--appendonly", "yes")
	for _, c := range []struct{ maxmemory, options, begins, says string }{
		{"0", "enforce", "Ready", "since its maxmemory is not known"},
		{"200mb", "enforce", "Ready", ""},
		{"100mb", "enforce", "Not confirmed", "about 147 MB in the shared store, whose maxmemory is 105 MB"},
		{"100mb", "enforce window=1h", "Ready", ""},
		{"100mb", "observe", "Ready", "fills only half of its maxmemory"},
		{"10mb", "enforce window=1m", "Not confirmed", "% of its maxmemory"},
	} {
		if c.maxmemory == "10mb" {
			for _, name := range "abcdefghijklmnopqrstuvwxyzABC" {
				server.Do(t, "set", string(name), strings.Repeat("x", 250_000))
			}
		}
		server.Do(t, "config", "set", "maxmemory", c.maxmemory)
		clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS=orders json:meta.eventId "+c.options, "IDEMPOTENCY_STORE=redis://"+server.Addr)
		r := checkJSON(t)
		if !strings.HasPrefix(r.String(), c.begins) || !strings.Contains(faultsOf(r), c.says) || c.says == "" && strings.Contains(faultsOf(r), "maxmemory") {
			t.Errorf("%+v:\n%s", c, &r)
		}
	}
}

func TestCheckWarnsOfIDsFromBeforeTheRule(t *testing.T) {
	t.Parallel()
	k, _ := clitest.Cluster(t)
	store := "IDEMPOTENCY_STORE=redis://" + redis.Start(t, "--appendonly", "yes").Addr
	const earlier, size = "ids of earlier messages in orders", "will put about 147 MB"
	expect := func(want string, env ...string) {
		t.Helper()
		clitest.SetWithPorts(t, append(env, "IDEMPOTENCY_KEYS=orders json:meta.eventId enforce")...)
		r := checkJSON(t)
		for _, text := range []string{earlier, size} {
			if !r.Ready || strings.Contains(faultsOf(r), text) != (text == want) {
				t.Errorf("with %q:\n%s", env, &r)
			}
		}
	}
	expect("", "IDEMPOTENCY_REBUILD=off")
	fill(t, k, "orders", 600, order)
	expect(earlier, "IDEMPOTENCY_REBUILD=off")
	expect("", "IDEMPOTENCY_REBUILD=")
	expect(size, store)
	expect(earlier, "IDEMPOTENCY_REBUILD=off", store)
}

func TestCheckSaysThatMSETEXIsAskedForInVain(t *testing.T) {
	t.Parallel()
	k, _ := clitest.Cluster(t)
	fill(t, k, "orders", 10, order)
	server := redis.Start(t, "--appendonly", "yes")
	with := redis.Edit(t, server.Addr, func(_ int, command []string) []string { return redis.Whole.Script(command) })
	without := redis.Edit(t, server.Addr, func(_ int, command []string) []string {
		if command[0] == "msetex" {
			return []string{"no-such-command"}
		}
		return command
	})
	for store, warnings := range map[string]int{without: 0, with + "?msetex=on": 0, without + "?msetex=on": 1} {
		clitest.SetWithPorts(t, "IDEMPOTENCY_KEYS=orders json:meta.eventId enforce", "IDEMPOTENCY_STORE=redis://"+store)
		r := checkJSON(t)
		if !strings.HasPrefix(r.String(), "Ready") || strings.Count(r.String(), "one MSETEX") != warnings {
			t.Errorf("%s:\n%s", store, &r)
		}
	}
}
