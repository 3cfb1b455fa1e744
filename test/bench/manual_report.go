package main

import (
	"fmt"
	"io"
	"slices"
)

// This file writes the short tables of the manual. The full ones are in details.txt.

// writeLatency writes what Oncegate adds to the median request, with the null broker.
func writeLatency(out io.Writer, all map[string]*lines) error {
	fmt.Fprint(out, "| batch | without Oncegate | with Oncegate, idempotence on | with Oncegate, idempotence off |\n|---|---|---|---|\n")
	l := all["sizes"]
	for _, size := range l.sizes() {
		open := l.open(size)
		fmt.Fprintf(out, "| %s |", sizeName(size))
		for _, name := range []string{"direct", "track", "stamp"} {
			fmt.Fprintf(out, " %.1f ms |", open.median(open.index(name), (*measurement).p50)/1e3)
		}
		fmt.Fprintln(out)
	}
	return nil
}

// writeThroughput writes the messages per second of each client, with real Kafka.
func writeThroughput(out io.Writer, all map[string]*lines) error {
	fmt.Fprint(out, "| client | idempotence | messages/s without Oncegate | messages/s with Oncegate | ratio |\n|---|---|---|---|---|\n")
	runs := all["real"].real
	var clients []string
	for _, r := range runs {
		if !slices.Contains(clients, r.Client) {
			clients = append(clients, r.Client)
		}
	}
	for _, client := range clients {
		for _, plain := range []bool{false, true} {
			rates := make(map[string][]float64)
			for _, r := range runs {
				if r.Client == client && r.Plain == plain {
					rates[r.Subject] = append(rates[r.Subject], r.rate())
				}
			}
			idempotence := "on"
			if plain {
				idempotence = "off"
			}
			ratio := spread(rates["track"], rates["direct"]) // before middle sorts them
			fmt.Fprintf(out, "| %s | %s | %.0f | %.0f | %s |\n", client, idempotence, middle(rates["direct"]), middle(rates["track"]), ratio)
		}
	}
	return nil
}

// writeIDThroughput writes the rows of keycost in which a real client sends at full speed to a nearby Kafka.
func writeIDThroughput(out io.Writer, all map[string]*lines) error {
	fmt.Fprint(out, "| client | ids are in | throughput, compared with no rule |\n|---|---|---|\n")
	places := []struct{ subject, name string }{{inMemory, "memory"}, {withState, "memory and `STATE_DIR`"}, {inStore, "a shared store"}}
	for _, r := range costRows {
		if r.client == "" || r.rate > 0 || r.kafkaAway > 0 {
			continue
		}
		for _, place := range places {
			ratios, _ := r.ratios(all[keyCost].costs, place.subject, false)
			if len(ratios) == 0 {
				return fmt.Errorf("%s has no result for %s", r.name, place.subject)
			}
			fmt.Fprintf(out, "| %s | %s | %.2f (%.2f–%.2f) |\n", r.client, place.name, middle(ratios), ratios[0], ratios[len(ratios)-1])
		}
	}
	return nil
}
