package recipes

import (
	"path/filepath"
	"testing"
)

// Faust is killed before it has committed its offsets, so it reads its orders again. Each topic
// has one partition, so the last order's payment comes behind all repeats.
func TestFaust(t *testing.T) {
	c := begin(t, "python3")
	python, ids := installed(t, "faust")+"/venv/bin/python", numbers(1000)
	var tallies [2]tally
	for i, s := range sides(t, c, faust.settings(t)) {
		from, to := newTopic(t, c, "faust-orders-"+s.name, 1, nil), newTopic(t, c, "payments-faust-"+s.name, 1, nil)
		dir := t.TempDir()
		app := replace(t, faust.program(t), "localhost:9092", s.bootstrap)
		app = replace(t, app, `"orders"`, `"`+from.name+`"`)
		app = replace(t, app, `"payments"`, `"`+to.name+`"`)
		// No commit comes before the kill, and the group soon forgets the killed worker.
		app = replace(t, app, `"shop"`, `"shop-`+s.name+`", broker_commit_interval=3600, broker_session_timeout=20`)
		app = writeFile(t, filepath.Join(dir, "shop.py"), "import faust\n"+app+"app.main()\n")
		command := []string{python, app, "--datadir", dir, "worker", "--without-web", "--loglevel", "warn"}

		from.write(t, orders(ids[:600]))
		p := start(t, "Faust", command...)
		p.await(t, "it sends", func() bool { return len(to.read(t)) >= 300 })
		p.Kill()

		from.write(t, orders(ids[600:]))
		p = start(t, "Faust", command...)
		p.awaitAll(t, to, ids)
		p.Kill()
		tallies[i] = count(ids, to.ids(t))
	}
	stopped(t, "Faust", tallies[alone], tallies[gated])
}
