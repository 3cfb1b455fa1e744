package recipes

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The sender is killed, and starts from the beginning. The worker retries every tenth task, and replaces every tenth.
func TestCelery(t *testing.T) {
	c := begin(t, "python3")
	dir, ids := installed(t, "celery"), append(numbers(99), "last")
	rule := replace(t, celery.settings(t)[0], "=celery ", "=celery-* ")
	var tallies [2]tally
	for i, s := range sides(t, c, []string{rule}) {
		tasks := newTopic(t, c, "celery-"+s.name, 1, nil)
		command := []string{dir + "/venv/bin/python", dir + "/shop.py", s.bootstrap, tasks.name}
		p := start(t, "the sender", command...)
		p.feed(t, ids[:30])
		p.await(t, "it sends", func() bool { return len(tasks.read(t)) >= 30 })
		p.Kill()

		p = start(t, "the sender", command...)
		p.feed(t, ids)
		p.finish(t)

		ledger := writeFile(t, filepath.Join(t.TempDir(), "ledger"), "")
		p = start(t, "the worker", append(command, ledger)...)
		p.await(t, "it has paid", func() bool { return strings.Contains(readFile(t, ledger), "last") })
		p.Kill()
		tallies[i] = count(ids, strings.Fields(readFile(t, ledger)))
	}
	stopped(t, "Celery", tallies[alone], tallies[gated])

	advice := output(t, exec.Command(binary, "audit", "--brokers", c.Bootstrap()[0], "--topic", "celery-alone", "--suggest"))
	t.Log(advice)
	if !strings.Contains(advice, "'celery-alone "+strings.Fields(rule)[1]+" observe") {
		t.Error("audit --suggest does not find the recipe's id")
	}
}
