package auditing

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/setup"
	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/printable"
)

// progress shows how much has been read. On a terminal it draws a bar. Elsewhere it prints a line
// every few seconds.
type progress struct {
	out      io.Writer
	name     string // stands before the figures; may be empty
	terminal bool
	every    time.Duration
	started  time.Time
	shown    time.Time
	total    int64 // offsets
	done     int64
	next     map[int32]int64 // the next offset, by partition
}

func newProgress(out io.Writer, total int64) *progress {
	p := &progress{
		out:      out,
		terminal: setup.IsTerminal(out),
		every:    10 * time.Second,
		total:    total,
		started:  time.Now(),
		next:     make(map[int32]int64),
	}
	if p.terminal {
		p.every = 200 * time.Millisecond
	}
	p.shown = p.started
	return p
}

func (p *progress) read(b *audit.Batch) {
	next, ok := p.next[b.Partition]
	if !ok {
		next = b.BaseOffset
	}
	p.done += b.LastOffset + 1 - next
	p.next[b.Partition] = b.LastOffset + 1
	if now := time.Now(); now.Sub(p.shown) >= p.every {
		p.shown = now
		p.show(now)
	}
}

func (p *progress) show(now time.Time) {
	spent := now.Sub(p.started)
	share := float64(min(p.done, p.total)) / float64(max(p.total, 1))
	text := fmt.Sprintf("%3.0f%%  %s%d of %d offsets, %.0f a second", 100*share, p.name, min(p.done, p.total), p.total, float64(p.done)/spent.Seconds())
	if share > 0 {
		left := time.Duration(float64(spent) * (1 - share) / share)
		text += fmt.Sprintf(", %v to go", left.Round(time.Second))
	}
	if !p.terminal {
		fmt.Fprintln(p.out, text)
		return
	}
	const width = 30
	full := int(share * width)
	fmt.Fprintf(p.out, "\r[%s%s] %s\x1b[K", strings.Repeat("#", full), strings.Repeat(".", width-full), text)
}

// passes shows the progress of a command that reads several parts of topics, one after the other.
type passes struct {
	out  io.Writer
	last *progress // may be nil
}

// begin is a restore.Progress.
func (all *passes) begin(t *audit.Topic) func(*audit.Batch) {
	p := newProgress(all.out, t.Total())
	p.name = printable.Text(t.Name) + ": "
	if all.last != nil { // many short passes take long, too
		p.shown = all.last.shown
	} else if p.terminal {
		p.shown = time.Time{}
	}
	all.last = p
	return p.read
}

// end removes the bar.
func (all *passes) end() {
	if all.last != nil {
		all.last.end()
	}
}

// clearing returns a writer that removes the bar before each text.
func (all *passes) clearing(out io.Writer) io.Writer { return clearingWriter{all, out} }

type clearingWriter struct {
	passes *passes
	out    io.Writer
}

func (w clearingWriter) Write(text []byte) (int, error) {
	w.passes.end()
	return w.out.Write(text)
}

// comparing shows that everything has been read.
func (p *progress) comparing() {
	switch {
	case p.terminal:
		fmt.Fprintf(p.out, "\rcomparing the records of %d offsets\x1b[K", p.done)
	case time.Since(p.started) >= p.every:
		fmt.Fprintf(p.out, "comparing the records of %d offsets\n", p.done)
	}
}

// end removes the bar.
func (p *progress) end() {
	if p.terminal {
		fmt.Fprint(p.out, "\r\x1b[K")
	}
}
