package restore_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/cli"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/fake"
)

// interrupting is an output that presses Ctrl-C when it gets a text.
type interrupting struct {
	strings.Builder
	at     string
	cancel context.CancelFunc
}

func (w *interrupting) Write(b []byte) (int, error) {
	if strings.Contains(string(b), w.at) {
		w.cancel()
	}
	return w.Builder.Write(b)
}

func expectEarlyEnd(t *testing.T, ctx context.Context, out *interrupting, args string, says ...string) {
	t.Helper()
	code := cli.Run(ctx, clitest.Environ(t), strings.Fields(args), out, out)
	for _, text := range says {
		if code != 2 || !strings.Contains(out.String(), text) {
			t.Errorf("%s: exit code %d; want 2 and %q:\n%s", args, code, text, out)
		}
	}
}

func TestAnInterruptedRestoreSaysWhatMayStillArrive(t *testing.T) {
	t.Parallel()
	for _, args := range []string{clitest.RestoreLetter + "0/0", clitest.RestorePayments + "--conflicts"} {
		k, _, direct := clitest.WithoutGate(t, 1)
		clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0))
		clitest.Produce(t, direct, "left-out", clitest.LetterOf(clitest.Payment("a", "1", 6, 1), 0, true))
		ctx, cancel := context.WithCancel(t.Context())
		k.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			cancel()
			fake.Hold(k, t.Context().Done())
			return nil, nil, false
		})
		expectEarlyEnd(t, ctx, &interrupting{at: "interrupted", cancel: cancel}, args,
			"it was interrupted\n", "into payments before that: 0\n", "still arrive: 1\n", "Wait until all brokers work")
	}
}

// Under a quota, a second request would wait in the broker's socket, and be stored after the run has ended.
func TestRestoreObeysAQuota(t *testing.T) {
	t.Parallel()
	k, _, direct := clitest.WithoutGate(t, 1)
	clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0))
	for amount := 6; amount < 8; amount++ { // each needs a request of its own
		large := clitest.Payment("a", "1", amount, 1)
		large.Headers = []kgo.RecordHeader{{Key: "padding", Value: make([]byte, 400<<10)}}
		clitest.Produce(t, direct, "left-out", clitest.LetterOf(large, 0, true))
	}
	var requests atomic.Int32
	k.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		requests.Add(1)
		resp := req.ResponseKind().(*kmsg.ProduceResponse)
		resp.ThrottleMillis = 3_600_000
		resp.Topics = []kmsg.ProduceResponseTopic{{Topic: "payments", Partitions: []kmsg.ProduceResponseTopicPartition{{BaseOffset: 1}}}}
		return resp, nil, true
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := &interrupting{at: "quota", cancel: func() { go cancel() }} // later, so that a second request could go first
	expectEarlyEnd(t, ctx, out, clitest.RestoreLetter+"0/0-1", "delays the next write for 1h", "before that: 1\nYou can run the same command again now")
	if n := requests.Load(); n != 1 {
		t.Errorf("it has sent %d requests", n)
	}
}

// The message of a killed run is at the leader, but above the high watermark.
func TestRestoreSeesWhatOnlyTheLeaderHas(t *testing.T) {
	t.Parallel()
	k, _, direct := clitest.WithoutGate(t, 1)
	conflict := clitest.Payment("a", "1", 6, 1)
	clitest.Produce(t, direct, "payments", clitest.Payment("a", "1", 5, 0))
	clitest.Produce(t, direct, "payments", conflict)
	clitest.Produce(t, direct, "left-out", clitest.LetterOf(conflict, 0, true))
	k.ControlKey(int16(kmsg.ListOffsets), func(r kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		req := r.(*kmsg.ListOffsetsRequest)
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "payments", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: 1}}}}
		if req.ReplicaID >= 0 {
			resp.Topics[0].Partitions[0].Offset = 2
		}
		if req.Topics[0].Topic != "payments" || req.Topics[0].Partitions[0].Timestamp != -1 {
			return nil, nil, false
		}
		return resp, nil, true
	})
	clitest.Expect(t, clitest.RestoreLetter+"0/0", 0, "lack its newest messages", "in the topic already", "put back into payments: 0\n")
}
