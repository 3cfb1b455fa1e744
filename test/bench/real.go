package main

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/test/bench/null"
	"github.com/oncegate/oncegate/test/kit/kafka"
)

// In each round, each client sends this many records to real Kafka.
const (
	realRecords     = 200_000
	realRecordBytes = 1024
	realPartitions  = 8
)

// realRun is one client's run, and a line of the results.
type realRun struct {
	Workload string  `json:"workload"`
	Client   string  `json:"client"`
	Subject  string  `json:"subject"`
	Plain    bool    `json:"plain,omitempty"` // without a producer id
	Round    int     `json:"round"`
	Records  int     `json:"records"`
	Seconds  float64 `json:"seconds"`
	P50      float64 `json:"p50_ms"`
	P99      float64 `json:"p99_ms"`
	CPU      float64 `json:"cpu_seconds,omitempty"` // Oncegate's
}

func (r *realRun) rate() float64 { return float64(r.Records) / r.Seconds }

// runReal lets clients send to real Kafka, directly and through Oncegate, with
// a producer id and without.
func (b *bench) runReal() error {
	tools, err := javaTools()
	if err != nil {
		return err
	}
	cluster, err := kafka.Run(kafka.Options{Version: kafka.V44, Brokers: 1})
	if err != nil {
		return err
	}
	defer cluster.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	made, err := cluster.Admin().CreateTopic(ctx, realPartitions, 1, nil, null.Topic)
	if err != nil {
		return fmt.Errorf("creating topic %s: %w", made.Topic, err)
	}
	subjects, err := choose(allSubjects(), "direct,track") // one Oncegate handles both kinds of producers
	if err != nil {
		return err
	}
	if err := b.startSubjects(subjects, cluster.Bootstrap()[0]); err != nil {
		return err
	}
	clients := []struct {
		name string
		send func(addr string, plain bool) (realRun, error)
	}{{"franz-go", franzGo}, {"kafka-producer-perf-test", func(addr string, plain bool) (realRun, error) { return perfTest(tools, addr, plain) }}}
	fmt.Fprintf(b.out, "Kafka %s, 1 broker, %d partitions; %d records of %d bytes in each of %d rounds, acks=all, five requests in flight\n\n", kafka.V44, realPartitions, realRecords, realRecordBytes, b.rounds)
	done := &lines{}
	for _, c := range clients {
		// A first run warms the broker up and is not counted.
		if _, err := c.send(cluster.Bootstrap()[0], false); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		for round := range b.rounds {
			for _, plain := range []bool{false, true} {
				for _, s := range b.subjects {
					before := s.proc.cpu()
					r, err := c.send(s.addr, plain)
					if err != nil {
						return fmt.Errorf("%s, %s: %w", c.name, s.name, err)
					}
					r.CPU = (s.proc.cpu() - before).Seconds()
					r.Workload, r.Client, r.Subject, r.Plain, r.Round = "real", c.name, s.name, plain, round
					if err := b.json.Encode(r); err != nil {
						return err
					}
					done.real = append(done.real, r)
				}
			}
		}
	}
	return writeThroughput(b.out, map[string]*lines{"real": done})
}

// franzGo sends with franz-go, in this process.
func franzGo(addr string, plain bool) (realRun, error) {
	opts := []kgo.Opt{kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(null.Topic), kgo.ProducerBatchCompression(kgo.NoCompression())}
	if plain {
		// As many in flight as with a producer id, and the same acks.
		opts = append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(5))
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return realRun{}, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	value := make([]byte, realRecordBytes)
	var mu sync.Mutex
	var failed error
	latencies := make([]time.Duration, 0, realRecords)
	start := time.Now()
	for range realRecords {
		at := time.Now()
		client.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			took := time.Since(at)
			mu.Lock()
			defer mu.Unlock()
			latencies = append(latencies, took)
			if err != nil {
				failed = err
			}
		})
	}
	if err := client.Flush(ctx); err != nil {
		return realRun{}, err
	}
	seconds := time.Since(start).Seconds()
	mu.Lock()
	defer mu.Unlock()
	if failed != nil {
		return realRun{}, failed
	}
	slices.Sort(latencies)
	return realRun{
		Records: len(latencies), Seconds: seconds,
		P50: micros(latencies[len(latencies)/2]) / 1e3, P99: micros(latencies[len(latencies)*99/100]) / 1e3,
	}, nil
}

//go:embed pom.xml
var toolsPOM []byte

// javaTools returns the folder of the jars of Kafka's command line tools.
func javaTools() (string, error) {
	return kafka.Cached("kafka-tools-"+kafka.V44, func(dir string) error {
		build, err := os.MkdirTemp("", "oncegate-maven-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(build)
		if err := os.WriteFile(filepath.Join(build, "pom.xml"), toolsPOM, 0o644); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, "mvn", "-q", "-B", "dependency:copy-dependencies", "-DincludeScope=runtime", "-Dkafka.version="+kafka.V44, "-DoutputDirectory="+dir)
		cmd.Dir = build
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("fetching Kafka's tools through Maven: %w\n%s", err, out)
		}
		return nil
	})
}

// summary is the last line that kafka-producer-perf-test prints.
var summary = regexp.MustCompile(`(\d+) records sent, ([\d.]+) records/sec .* (\d+) ms 50th, (\d+) ms 95th, (\d+) ms 99th, (\d+) ms 99.9th`)

// perfTest sends with the Java client.
func perfTest(jars, addr string, plain bool) (realRun, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "java", "-Xmx512m", "-cp", filepath.Join(jars, "*"), "org.apache.kafka.tools.ProducerPerformance",
		"--topic", null.Topic, "--num-records", strconv.Itoa(realRecords), "--record-size", strconv.Itoa(realRecordBytes), "--throughput", "-1",
		"--producer-props", "bootstrap.servers="+addr, "acks=all", "enable.idempotence="+strconv.FormatBool(!plain))
	out, err := cmd.CombinedOutput()
	if err != nil {
		return realRun{}, fmt.Errorf("%w\n%s", err, out)
	}
	return parsePerfTest(out)
}

func parsePerfTest(out []byte) (realRun, error) {
	m := summary.FindSubmatch(out)
	if m == nil {
		return realRun{}, fmt.Errorf("its output has no summary:\n%s", out)
	}
	number := func(i int) float64 {
		n, _ := strconv.ParseFloat(string(m[i]), 64)
		return n
	}
	if number(1) != realRecords {
		return realRun{}, fmt.Errorf("%s of %d records were sent:\n%s", m[1], realRecords, out)
	}
	return realRun{Records: realRecords, Seconds: realRecords / number(2), P50: number(3), P99: number(5)}, nil
}
