package kafka

import (
	"testing"

	"github.com/oncegate/oncegate/internal/socket/faults"
)

// Several tests put fault proxies before the same brokers. They take turns.
func TestBreakInTurns(t *testing.T) {
	first, err := FreePorts(2)
	if err != nil {
		t.Fatal(err)
	}
	c := new(Cluster) // the brokers need not run
	for n := range 2 {
		c.brokers = append(c.brokers, &Broker{ports: map[string]int{Faulty: first + n}})
	}
	for _, name := range []string{"a", "b", "c"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if n := len(c.Break(t, new(faults.Plan))); n != 2 {
				t.Errorf("%d fault proxies for 2 brokers", n)
			}
			if c.broken.TryLock() {
				t.Error("another test could take its turn now")
			}
		})
	}
}
