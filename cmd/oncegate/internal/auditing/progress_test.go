package auditing

import (
	"bytes"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/internal/audit"
)

// Offsets that compaction removed count as read.
func TestProgress(t *testing.T) {
	var out bytes.Buffer
	p := newProgress(&out, 200)
	p.every = 0
	p.read(&audit.Batch{Partition: 0, BaseOffset: 100, LastOffset: 149})
	p.read(&audit.Batch{Partition: 1, BaseOffset: 0, LastOffset: 9})
	p.read(&audit.Batch{Partition: 0, BaseOffset: 180, LastOffset: 189})
	p.comparing()
	p.end()
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != 4 || !strings.HasPrefix(lines[0], " 25%  50 of 200") && !strings.HasPrefix(lines[0], "25%  50 of 200") || !strings.HasPrefix(lines[2], " 50%  100 of 200 offsets") {
		t.Errorf("progress is\n%s", &out)
	}
	out.Reset()
	p.terminal = true
	p.read(&audit.Batch{Partition: 1, BaseOffset: 10, LastOffset: 109})
	if got := out.String(); !strings.HasPrefix(got, "\r[##############################] 100%  200 of 200") {
		t.Errorf("the bar is %q", got)
	}
}

func TestTextDoesNotRunIntoTheBarOfAPass(t *testing.T) {
	var out bytes.Buffer
	bar := &passes{out: &out}
	read := bar.begin(&audit.Topic{Name: "payments", Ranges: []audit.Range{{End: 200}}})
	bar.last.terminal, bar.last.every = true, 0
	read(&audit.Batch{LastOffset: 99})
	bar.clearing(&out).Write([]byte("conflict"))
	if got := out.String(); !strings.Contains(got, " 50%  payments: 100 of 200") || !strings.HasSuffix(got, "\r\x1b[Kconflict") {
		t.Errorf("the terminal gets %q", got)
	}
}
