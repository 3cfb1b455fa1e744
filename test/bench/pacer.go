package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// pacer is a program of the folder senders that gives several producers the same records at the
// same moments. They have their library's default settings, except for the codec. It takes two
// commands:
//
//	open CODEC BOOTSTRAP/TOPIC...
//	send FIRST COUNT RATE PATIENCE
//
// The first closes all producers, opens one for each target, and prints "open". The second gives
// each producer COUNT records of 100 bytes, whose header "id" counts from FIRST. RATE is in records
// per second; 0 is all at once. The producers take turns to go first. The program then waits for
// the answers, at most PATIENCE seconds. It prints a JSON list for each producer, with each record's
// wait in milliseconds, or 0 if the record has no success.
type pacer struct {
	client *sender
	behind bool // a record has no success, so the producers may be unable to close
}

func (b *bench) startPacer(library string) (*pacer, error) {
	cmd, err := b.clientCommand(library, "Pacer")
	if err != nil {
		return nil, err
	}
	client, err := b.startClient(cmd)
	return &pacer{client: client}, err
}

// open replaces the producers. Without targets, it only closes them.
func (p *pacer) open(codec string, targets ...string) error {
	_, err := p.ask(strings.Join(append([]string{"open", codec}, targets...), " "))
	return err
}

// job is a run of records.
type job struct {
	first, count, rate int
	patience           time.Duration
}

// send returns the waits of each producer.
func (p *pacer) send(j job) ([]waited, error) {
	answer, err := p.ask(fmt.Sprintf("send %d %d %d %.0f", j.first, j.count, j.rate, j.patience.Seconds()))
	if err != nil {
		return nil, err
	}
	var lists [][]float64
	if err := json.Unmarshal(answer, &lists); err != nil {
		return nil, fmt.Errorf("the client's answer %.80q: %w", answer, err)
	}
	var all []waited
	for _, list := range lists {
		w := j.complete(list)
		p.behind = p.behind || w.failed > 0
		all = append(all, w)
	}
	return all, nil
}

func (p *pacer) ask(command string) (answer []byte, err error) {
	if _, err = fmt.Fprintln(p.client.jobs, command); err == nil {
		answer, err = p.client.answers.ReadBytes('\n')
	}
	if err != nil {
		p.behind = true
		return nil, fmt.Errorf("the client has failed: %w%s", err, p.client.said())
	}
	return answer, nil
}

// waited is what one producer's records have waited.
type waited struct {
	ms     []float64 // in the order of the records
	failed int       // records without a success
}

// complete counts the records without a success. They have waited until the job's end.
func (j job) complete(ms []float64) waited {
	w := waited{ms: ms}
	for i := range ms {
		if ms[i] > 0 {
			continue
		}
		w.failed++
		ms[i] = j.patience.Seconds() * 1e3
		if j.rate > 0 {
			ms[i] += float64(j.count-1-i) * 1e3 / float64(j.rate)
		}
	}
	return w
}

// percentiles are the median and the 99th percentile of some waits.
type percentiles struct {
	P50 float64 `json:"p50_ms"`
	P99 float64 `json:"p99_ms"`
}

func percentilesOf(ms []float64) percentiles {
	sorted := slices.Sorted(slices.Values(ms))
	return percentiles{P50: sorted[len(sorted)/2], P99: sorted[len(sorted)*99/100]}
}

func (s percentiles) String() string { return showWait(s.P50) + " / " + showWait(s.P99) }

func showWait(ms float64) string {
	if ms < 100 {
		return fmt.Sprintf("%.1f", ms)
	}
	return fmt.Sprintf("%.0f", ms)
}
