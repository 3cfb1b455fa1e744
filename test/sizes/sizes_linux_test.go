package sizes

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/oncegate/oncegate/test/kit/figures"
	"github.com/oncegate/oncegate/test/kit/gate"
	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/tier"
)

var binary string

func TestMain(m *testing.M) { os.Exit(gate.Main(m, &binary)) }

// shop is a topic of six partitions with the full rule. It has old payments, recent ones, and one recent conflict.
type shop struct {
	name   string
	topic  string
	env    []string
	letter string // of the conflict
	lastID string
}

func newShop(t *testing.T, c *kafka.Cluster, name string, old, recent, repeats int) *shop {
	s := &shop{name: name, topic: fmt.Sprintf("payments-%d-%d", old, repeats), letter: fmt.Sprint("0/", repeats), lastID: fmt.Sprint("pay-", old+recent-1)}
	c.CreateTopic(t, s.topic, 6, map[string]string{"retention.ms": "-1"})
	c.CreateTopic(t, s.topic+"-skipped", 1, map[string]string{"max.message.bytes": "2000000"})
	rule := fmt.Sprintf("IDEMPOTENCY_KEYS=%s json:payment_id enforce compare=json:amount+json:account dead-letter=%[1]s-skipped", s.topic)
	port := kafka.Ports(t, 6) // the check tries them
	s.env = strings.Fields(fmt.Sprintf("ADMIN_ADDRESS=127.0.0.1:%d LISTEN_ADDRESS=127.0.0.1:%d BROKER_LISTEN_BASE=%d BROKER_LISTEN_COUNT=4", port, port+1, port+2))
	s.env = append(s.env, rule, "UPSTREAM_BROKERS="+c.Bootstrap()[0], "STATE_DIR="+t.TempDir())
	g := gate.Start(t, binary, c.Bootstrap(), "", rule, "IDEMPOTENCY_BYTES=256MiB")
	s.pay(t, c.Bootstrap()[0], 0, old, 0, 72*time.Hour, 1)
	s.pay(t, g.Bootstrap(), old, repeats/2, 0, time.Minute, 2) // the letter of a repeat in the same batch names no offset
	s.pay(t, g.Bootstrap(), old+repeats/2, recent-repeats/2, 0, time.Minute, 1)
	s.pay(t, g.Bootstrap(), old+repeats/2, repeats/2, 0, 0, 1)
	s.pay(t, g.Bootstrap(), old+recent-1, 1, 7, 0, 1)
	return s
}

// pay sends payments of about 120 bytes. Each has its own amount, so that no other looks like a conflict's twin.
func (s *shop) pay(t *testing.T, to string, first, count, surcharge int, age time.Duration, times int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(to), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(64<<10))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	sent := kgo.AbortingFirstErrPromise(client)
	for id := first; id < first+count; id++ {
		account := fmt.Sprint("acct-", id%5000)
		value := fmt.Appendf(nil, `{"payment_id":"pay-%d","amount":%d,"account":%q,"currency":"EUR","reference":"invoice %[1]d"}`, id, 10*id+surcharge, account)
		for range times {
			client.Produce(t.Context(), &kgo.Record{Topic: s.topic, Key: []byte(account), Value: value, Timestamp: time.Now().Add(-age)}, sent.Promise())
		}
	}
	if err := sent.Err(); err != nil {
		t.Fatal(err)
	}
}

// cost is what a command has read from sockets and files, and its peak memory. Both are in MiB.
type cost struct{ read, peak float64 }

// run runs a command, whose output must have a text.
func (s *shop) run(t *testing.T, args, says string) (c cost) {
	var out strings.Builder
	cmd := exec.Command(binary, strings.Fields(args)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = s.env, &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	// The kernel's own figure at the end would be at least the peak of this test. What was read can be asked of a zombie.
	for info := (unix.Siginfo{}); info.Signo == 0; time.Sleep(2 * time.Millisecond) {
		c.peak = max(c.peak, procNumber(cmd.Process.Pid, "status", "VmHWM:")/1024)
		if err := unix.Waitid(unix.P_PID, cmd.Process.Pid, &info, unix.WEXITED|unix.WNOWAIT|unix.WNOHANG, nil); err != nil {
			t.Fatal(err)
		}
	}
	c.read = procNumber(cmd.Process.Pid, "io", "rchar:") / (1 << 20)
	_ = cmd.Wait() // the output tells more than the exit code
	if !strings.Contains(out.String(), says) || c.read == 0 || c.peak == 0 {
		t.Errorf("%s: %+v, and it does not say %q:\n%s", args, c, says, &out)
	}
	return c
}

func procNumber(pid int, file, name string) (n float64) {
	f, err := os.Open(fmt.Sprintf("/proc/%d/%s", pid, file))
	if err != nil {
		return 0
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if rest, ok := strings.CutPrefix(lines.Text(), name); ok {
			fmt.Sscan(rest, &n)
		}
	}
	return n
}

func TestToolsFollowTheQuestionAndNotTheTopic_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	c := kafka.Start(t, kafka.Options{Version: kafka.Chosen(), Brokers: 1})
	shops := []*shop{
		newShop(t, c, "300,000 old payments", 300_000, 10_000, 100),
		newShop(t, c, "3 million old payments", 3_000_000, 10_000, 100),
		newShop(t, c, "a million repeats", 0, 1_000_000, 1_000_000),
	}
	for _, command := range []struct {
		name, args, says string
		readsAll         bool // only its memory is limited
	}{
		{"find --since", "find --topic TOPIC --id ID --since 1h", "1 missing", false},
		{"the dry run", "restore --topic TOPIC --conflicts --dry-run", "No later message", false},
		{"check kafka", "check kafka", "open conflicts of", false},
		{"check kafka --strict", "check kafka --strict", "open conflicts of", false},
		{"restore --letter --dismiss", "restore --topic TOPIC --letter LETTER --dismiss", "): dismissed", false},
		{"restore --letter --reopen", "restore --topic TOPIC --letter LETTER --reopen", "): reopened", false},
		{"restore --letter", "restore --topic TOPIC --letter LETTER", "): put back", true},
	} {
		var costs []cost
		for _, s := range shops {
			one := s.run(t, strings.NewReplacer("TOPIC", s.topic, "ID", s.lastID, "LETTER", s.letter).Replace(command.args), command.says)
			figures.Printf("%s, %s: %.1f MiB read, %.0f MiB of memory", command.name, s.name, one.read, one.peak)
			costs = append(costs, one)
		}
		small, large := costs[0], costs[1]
		if large.read > 2*small.read && !command.readsAll || large.peak > 2*small.peak || costs[2].peak >= 150 {
			t.Errorf("%s costs too much: %+v", command.name, costs)
		}
	}
}
