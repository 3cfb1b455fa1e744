package docs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/process"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// These pages have commands that build on each other.
const (
	tutorial = "docs/tutorial.md"
	putItIn  = "docs/start.md"
	ids      = "docs/ids.md"
	skipped  = "docs/skipped.md"
)

// numbersVary is the line before a block whose numbers depend on chance.
const numbersVary = "<!-- numbers vary -->"

// tutorialBinary is set in the process that runs a page's commands. It names Oncegate's binary.
const tutorialBinary = "ONCEGATE_TUTORIAL_BINARY"

// The tutorial's commands print what the page shows.
//
// The demo loses 15 % of the acknowledgements. So the chance that 100 payments lose none, and
// that the test fails for this reason, is 1 in 10 million.
func TestTutorial(t *testing.T) {
	t.Parallel()
	asReader(t, func(r *reader) {
		r.follow(append(stepsOf(t, readPage(t, tutorial)), verdictAt("127.0.0.1:19191", "may_be_lost")))
	})
}

// asReader calls follow with a reader in an empty folder. The pages' commands need the ports on
// the page. So the test starts itself again, in a network namespace of its own.
func asReader(t *testing.T, follow func(*reader)) {
	if binary := os.Getenv(tutorialBinary); binary != "" {
		r := &reader{T: t, folder: t.TempDir()}
		r.environ = []string{"HOME=" + r.folder, "PATH=" + filepath.Dir(binary) + ":" + os.Getenv("PATH")}
		follow(r)
		return
	}
	for _, tool := range []string{"unshare", "ip", "kcat", "curl"} {
		kafka.RequireTools(t, kafka.Tool(tool))
	}
	if out, err := inNewNetwork("true").CombinedOutput(); err != nil {
		kafka.RequireTools(t, fmt.Errorf("no network namespace: %w: %s", err, out))
	}
	binary, err := build()
	if err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	cmd := inNewNetwork(self, "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=10m")
	cmd.Env = append(os.Environ(), tutorialBinary+"="+binary)
	cmd.Stdout, cmd.Stderr = &out, &out
	p, err := process.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	wait.For(11*time.Minute, func() bool { return !p.Running() })
	p.Kill()
	if p.Err() != nil {
		t.Error(p.Err())
	}
	t.Log(out.String())
}

// inNewNetwork returns a command that has no network but a loopback interface of its own.
func inNewNetwork(command ...string) *exec.Cmd {
	args := []string{"--net"}
	if os.Geteuid() != 0 {
		args = append(args, "--map-root-user")
	}
	args = append(args, "sh", "-c", `ip link set lo up && exec "$@"`, "sh")
	return exec.Command("unshare", append(args, command...)...)
}

// step is a command of the tutorial, and the lines that the page shows after it.
type step struct {
	where, command string
	want           []string
	varies         bool
}

// verdictAt is a step that checks the verdict of a status page.
func verdictAt(address, level string) step {
	return step{
		where:   "the status page",
		command: "curl -s http://" + address + `/api/state | grep -o '"verdict":{"level":"[a-z_]*"'`,
		want:    []string{`"verdict":{"level":"` + level + `"`},
	}
}

// continued joins the lines of one command.
var continued = strings.NewReplacer("\\\n", "", "|\n", "|")

func stepsOf(t *testing.T, p page) (steps []step) {
	t.Helper()
	for _, b := range p.blocks {
		if b.language == "sh" {
			steps = append(steps, step{where: b.name, command: b.text})
			continue
		}
		if b.language == "text" {
			continue
		}
		if !strings.HasPrefix(b.text, "$ ") {
			t.Fatalf("%s begins with no command", b.name)
		}
		for line := range strings.Lines(continued.Replace(b.text)) {
			line = strings.TrimSpace(line)
			if command, ok := strings.CutPrefix(line, "$ "); ok {
				steps = append(steps, step{where: b.name, command: command, varies: b.note == numbersVary})
			} else if line != "" {
				last := &steps[len(steps)-1]
				last.want = append(last.want, line)
			}
		}
	}
	return steps
}

var (
	logTime  = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\S+`)
	positive = regexp.MustCompile(`[1-9]\d*`)
)

// missing returns the first line of the page that out lacks, or "" if it has all in order.
// A line that ends with "…" may go on, and one that also begins with it may stand anywhere in a line.
// Numbers that vary must still agree on being zero.
func (s *step) missing(out string) string {
	plain := func(line string) string {
		line = logTime.ReplaceAllString(line, "")
		if s.varies {
			line = positive.ReplaceAllString(line, "N")
		}
		return strings.Join(strings.Fields(line), " ")
	}
	left := s.want
	for line := range strings.Lines(out) {
		if len(left) == 0 {
			break
		}
		want, goesOn := strings.CutSuffix(plain(left[0]), " …")
		want, anywhere := strings.CutPrefix(want, "… ")
		if got := plain(line); got == want || goesOn && strings.HasPrefix(got, want) || anywhere && strings.Contains(got, want) {
			left = left[1:]
		}
	}
	if len(left) == 0 {
		return ""
	}
	return left[0]
}

// reader follows pages in an empty folder.
type reader struct {
	*testing.T
	folder  string
	environ []string
	sourced string // the command that reads the settings into the terminal
}

func (r *reader) follow(steps []step) {
	if len(steps) < 10 {
		r.Fatalf("only %d commands were found", len(steps))
	}
	var proxy *process.Process
	for _, s := range steps {
		switch {
		case strings.HasPrefix(s.command, "source "):
			r.sourced = s.command + "\n"
		case strings.HasSuffix(s.command, " --stay"), strings.HasPrefix(s.command, "redis-server "):
			r.leaveRunning(s)
		case strings.HasSuffix(s.command, " oncegate"):
			if proxy != nil && !proxy.Terminate(wait.Limit) {
				r.Fatalf("%s: the first Oncegate does not end", s.where)
			}
			proxy = r.leaveRunning(s)
		default:
			r.run(s)
		}
	}
}

// run runs a command to its end, and checks its output.
func (r *reader) run(s step) {
	r.Helper()
	// As in a terminal, a command that ends by SIGKILL prints "Killed".
	out, err := shell(r.T, r.folder, r.environ, r.sourced+s.command+"\n[ $? != 137 ] || echo Killed")
	r.Logf("$ %s\n%s", s.command, out)
	if err != nil {
		r.Fatalf("%s: %v", s.where, err)
	}
	if line := s.missing(out); line != "" {
		r.Fatalf("%s: the command does not print %q", s.where, line)
	}
}

// leaveRunning starts a command, and waits until it has printed the lines of the page.
func (r *reader) leaveRunning(s step) *process.Process {
	r.Helper()
	log, err := os.Create(filepath.Join(r.TempDir(), "log"))
	if err != nil {
		r.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command("bash", "-c", r.sourced+"exec env "+s.command)
	cmd.Dir, cmd.Env = r.folder, r.environ
	cmd.Stdout, cmd.Stderr = log, log
	p, err := process.Start(cmd)
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(p.Kill)
	var out []byte
	wait.For(2*wait.Limit, func() bool {
		ended := !p.Running()
		out, _ = os.ReadFile(log.Name())
		return ended || s.missing(string(out)) == ""
	})
	r.Logf("$ %s\n%s", s.command, out)
	if line := s.missing(string(out)); line != "" {
		r.Fatalf("%s: the command does not print %q", s.where, line)
	}
	return p
}

// The comparison of the tutorial notices a wrong count, also where numbers vary.
func TestTutorialComparesNumbers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		page, out    string
		varies, same bool
	}{
		{"records: 100", "other\nrecords:   100\n", false, true},
		{"records: 100", "records: 101\n", false, false},
		{"found 12", "found 7\n", true, true},
		{"found 12", "found 0\n", true, false},
		{"found 0", "found 10\n", true, false},
		{"2026-12-27T12:14:05.582Z info ready …", "2027-01-01T00:00:00.000Z\tinfo\tready\t{}\n", false, true},
	} {
		s := step{want: []string{c.page}, varies: c.varies}
		if same := s.missing(c.out) == ""; same != c.same {
			t.Errorf("%+v: the comparison says %v", c, same)
		}
	}
}
