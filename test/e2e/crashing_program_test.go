package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/kit/dice"
)

const (
	programs = 5
	crashes  = 10  // of each program
	perRun   = 150 // new messages of each run
	again    = 100 // messages that each run sends again
)

// jobVariable makes the test's binary do a job instead of the tests.
const jobVariable = "ONCEGATE_TEST_JOB"

// job is one run of a program that sends equal messages with different ids.
type job struct {
	Program    int
	Topic      string
	Bootstrap  []string
	Numbers    []int   // of the messages
	Partitions []int32 // of the messages
	Stays      bool    // the program does not end by itself
}

// do prints an empty line, and sends the messages once its input has ended. It prints the number of
// each message that has had a success.
func (j *job) do() error {
	codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	opts := []kgo.Opt{
		kgo.SeedBrokers(j.Bootstrap...), kgo.DefaultProduceTopic(j.Topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(codecs[j.Program]),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }), kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.AlwaysRetryEOF(), kgo.ProducerLinger(5 * time.Millisecond),
	}
	if j.Program%2 == 0 {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute) // a broker may need long to start on a busy machine
	defer cancel()
	fmt.Println()
	io.Copy(io.Discard, os.Stdin)
	for i, n := range j.Numbers {
		client.Produce(ctx, &kgo.Record{
			Partition: j.Partitions[i], Value: []byte("equal"),
			Headers: []kgo.RecordHeader{{Key: "id", Value: fmt.Append(nil, j.Program, "-", n)}},
		}, func(_ *kgo.Record, err error) {
			if err != nil {
				fmt.Fprintf(os.Stderr, "program %d, message %d: %v\n", j.Program, n, err)
				return
			}
			fmt.Println(n)
		})
		time.Sleep(4 * time.Millisecond) // so that faults strike while batches are in flight
	}
	if j.Stays {
		<-ctx.Done()
	}
	return client.Flush(ctx)
}

// doJob does the job that is described in text.
func doJob(text string) error {
	var j job
	if err := json.Unmarshal([]byte(text), &j); err != nil {
		return err
	}
	return j.do()
}

// start starts a process for the job. It sends once begin is called. If it stays, it is killed after
// the time lives. The messages that have had a success are known once running is done.
func (j *job) start(t *testing.T, lives time.Duration, running *sync.WaitGroup, succeeded []bool) (begin func()) {
	t.Helper()
	text, err := json.Marshal(j)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), jobVariable+"="+string(text)), os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	lines.Scan()
	running.Go(func() {
		for lines.Scan() {
			if n, err := strconv.Atoi(lines.Text()); err == nil {
				succeeded[n] = true
			}
		}
		if err := cmd.Wait(); err != nil && cmd.ProcessState.Exited() {
			t.Errorf("program %d: %v", j.Program, err)
		}
	})
	return func() {
		in.Close()
		if j.Stays {
			time.AfterFunc(lives, func() { cmd.Process.Kill() })
		}
	}
}

// crashAndRepeat runs the programs in rounds, until each message has had a success. In each round,
// a program chooses one of the bootstraps. In all but the last, strike is called while they send,
// and they are killed.
func crashAndRepeat(t *testing.T, topic string, strike func(round int), bootstraps ...[]string) {
	t.Helper()
	random := dice.New(t)
	var succeeded [programs][]bool
	for p := range succeeded {
		succeeded[p] = make([]bool, (crashes+1)*perRun)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait) // by then the test's context has killed the programs
	for round := range crashes + 1 {
		last := round == crashes
		var begins []func()
		for p := range programs {
			j := job{Program: p, Topic: topic, Bootstrap: bootstraps[random.Roll(len(bootstraps))], Stays: !last}
			for n := range (round + 1) * perRun {
				// The last run also sends what has had no success. If it sent all, it could hide a loss.
				if n >= round*perRun-again || last && !succeeded[p][n] {
					j.Numbers = append(j.Numbers, n)
					j.Partitions = append(j.Partitions, int32(random.Roll(partitions)))
				}
			}
			lives := 300*time.Millisecond + random.Duration(1200*time.Millisecond)
			begins = append(begins, j.start(t, lives, &running, succeeded[p]))
		}
		for _, begin := range begins {
			begin()
		}
		if !last {
			time.Sleep(100*time.Millisecond + random.Duration(400*time.Millisecond))
			strike(round)
		}
		running.Wait()
		if round == crashes-1 && !slices.ContainsFunc(succeeded[:], func(all []bool) bool { return slices.Contains(all[:crashes*perRun], false) }) {
			t.Error("no program was killed while it sent, so the test has shown nothing")
		}
	}
	for p := range succeeded {
		if n := slices.Index(succeeded[p], false); n >= 0 {
			t.Errorf("program %d has had no success for message %d", p, n)
		}
	}
}
