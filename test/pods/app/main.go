// Command app is the application in the pods of the tests: a producer without idempotence. It
// tells the test of each message that it has sent, and of each answer.
//
// It exits with 1 if a message has failed. `app kill` kills the sidecar of its pod instead.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	topic    = flag.String("topic", "", "the topic to write")
	report   = flag.String("report", "", "the address at which the test listens")
	count    = flag.Int("count", 100000, "how many messages to send at most")
	patience = flag.Duration("patience", 10*time.Minute, "how long a message may take")
	shared   = flag.Bool("shared", false, "all pods send the same ids")
	sequence = flag.Bool("idempotent", false, "use a producer id")
	inFlight = flag.Int("in-flight", 1, "how many requests may wait for their answers, without a producer id")
)

const (
	pause = 50 * time.Millisecond // between messages
	// Like a server that finishes its requests, the application sends some more after SIGTERM.
	afterSignal = 30
)

func main() {
	flag.Parse()
	run := produce
	if flag.Arg(0) == "kill" {
		run = killSidecar
	}
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func produce() error {
	ending, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	test, err := net.Dial("tcp", *report)
	if err != nil {
		return err
	}
	go func() {
		test.Read(make([]byte, 1)) // the test sends nothing
		log.Fatal("the test has ended")
	}()
	options := []kgo.Opt{
		kgo.SeedBrokers(os.Getenv("KAFKA_BOOTSTRAP_SERVERS")),
		kgo.DefaultProduceTopic(*topic),
		kgo.RecordDeliveryTimeout(*patience),
		kgo.MetadataMinAge(250 * time.Millisecond), // it waits as long after each lost answer
	}
	if !*sequence {
		options = append(options, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(*inFlight))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()

	var failure atomic.Pointer[error]
	answered := func(r *kgo.Record, err error) {
		if err != nil {
			failure.Store(&err)
			fmt.Fprintf(test, "failed %s\n", r.Value)
			return
		}
		fmt.Fprintf(test, "acked %s\n", r.Value)
	}
	last := *count
	for n := 0; n < last; n++ {
		if ending.Err() != nil {
			last = min(last, n+afterSignal)
		}
		record := kgo.StringRecord(value(n))
		fmt.Fprintf(test, "sent %s\n", record.Value)
		client.Produce(context.Background(), record, answered)
		time.Sleep(pause)
	}
	if err := client.Flush(context.Background()); err != nil {
		return err
	}
	if err := failure.Load(); err != nil {
		return *err
	}
	return nil
}

// value returns the nth message. Some are equal, so that a test sees it if one is taken for a retry.
func value(n int) string {
	switch {
	case *shared:
		return fmt.Sprintf(`{"id":"%d"}`, n+1)
	case n%4 == 3:
		return `{"id":"equal"}`
	}
	return fmt.Sprintf(`{"id":"%s/%d"}`, os.Getenv("HOSTNAME"), n)
}
