// Package clients runs small programs, each around one client library. The language's own
// package manager installs what a program needs into the cache folder, once for each user.
// The versions are pinned in the program's folder.
//
// Every program takes the same arguments:
//
//	produce BOOTSTRAP TOPIC CLIENT-ID IDEMPOTENT CODEC
//	consume BOOTSTRAP TOPIC COUNT
//	click BOOTSTRAP TOPIC WORKERS
//	version
//
// IDEMPOTENT is true or false, CODEC is one of [Codecs]. The producer reads lines
// "PARTITION CLIENT:SEQ". For each line it sends a record with the value "CLIENT:SEQ" to
// that partition at once, with acks=all. For each answer it prints a line, "ack SEQ
// PARTITION OFFSET" or "error SEQ MESSAGE". It ends when its input has ended and all records
// are answered. The consumer prints "read PARTITION OFFSET VALUE" for the first COUNT records
// of partition 0. Programs retry for as long as a service would. All other settings are the
// library's defaults, except that batches are small, so that there are many.
//
// Some programs can log in. They use SASL PLAIN if the variables SASL_USER and SASL_PASSWORD are set.
// Those of librdkafka, kafka-go, kafkajs and Java give each record the time in TIMESTAMP, in
// milliseconds, if that is set. Those of Java, librdkafka, sarama and kafka-python give it the key in RECORD_KEY.
//
// Not all programs have click. With it, each worker opens a producer with the library's
// default settings and client id, but without idempotence. It sends the message "click" to
// partition 0, closes the producer, and opens the next one, until the input has ended. Before
// each message the program prints "sent", and for the answer "ack 0 PARTITION OFFSET" or
// "error 0 MESSAGE".
package clients

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
)

// Codecs are the ways to compress a batch.
var Codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// Library is a client library with a program.
type Library struct {
	Name    string
	folder  string   // of the program; empty: it has the library's name
	tools   []string // commands that it needs
	install string   // a shell command, in a copy of the folder, or for Go in the folder itself with the copy as $OUT
	run     []string // in that copy
	env     []string // further variables for run

	// NotIdempotent is the reason why the library has no idempotent producer. It is empty
	// if there is one.
	NotIdempotent string
	// InOrder means that without idempotence, the library has only one request in flight
	// for a partition. So its retries keep the order, even after a change of the leader.
	InOrder bool
	// LogsIn means that the program can log in; see As.
	LogsIn bool
	// NoAdmin is the reason why the program lacks the command of StartAdmin. It is empty if it has it.
	NoAdmin string
}

// As returns the library with a program that logs in.
func (l Library) As(user, password string) Library {
	l.env = append(slices.Clip(l.env), "SASL_USER="+user, "SASL_PASSWORD="+password)
	return l
}

// At returns the library with a program that gives all records this time.
func (l Library) At(t time.Time) Library {
	l.env = append(slices.Clip(l.env), fmt.Sprint("TIMESTAMP=", t.UnixMilli()))
	return l
}

// WithKey returns the library with a program that gives all records this key.
func (l Library) WithKey(key string) Library {
	l.env = append(slices.Clip(l.env), "RECORD_KEY="+key)
	return l
}

const (
	pip = "python3 -m venv venv && venv/bin/pip install -q -r requirements.txt"
	npm = "npm ci --silent --no-audit --no-fund"
)

func maven(version string) string {
	return "mvn -q -B dependency:copy-dependencies -DoutputDirectory=jars -Dkafka-clients.version=" + version + " && javac -cp 'jars/*' Client.java"
}

var (
	java   = []string{"java", "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", ".:jars/*", "Client"}
	python = []string{"venv/bin/python", "client.py"}
)

// The libraries.
var (
	Java       = Library{Name: "java", folder: "java", tools: []string{"mvn", "javac"}, install: maven("4.4.0"), run: java, LogsIn: true}
	OldJava    = Library{Name: "java-2.8", folder: "java", tools: []string{"mvn", "javac"}, install: maven("2.8.2"), run: java}
	Kcat       = Library{Name: "kcat", tools: []string{"kcat", "bash"}, run: []string{"bash", "client.sh"}, NoAdmin: "it has no admin client"}
	Librdkafka = Library{Name: "librdkafka", tools: []string{"python3"}, install: pip, run: python, LogsIn: true}
	Confluent  = Library{Name: "confluent-kafka-go", tools: []string{"gcc"}, install: goBuild, run: goProgram, NoAdmin: "its admin client is that of librdkafka"}
	Sarama     = Library{Name: "sarama", tools: []string{"go"}, install: goBuild, run: goProgram}
	FranzGo    = Library{Name: "franz-go", tools: []string{"go"}, install: goBuild, run: goProgram, InOrder: true, LogsIn: true}
	KafkaGo    = Library{Name: "kafka-go", tools: []string{"go"}, install: goBuild, run: goProgram, InOrder: true,
		NotIdempotent: "it has no idempotent producer"}
	KafkaJS      = Library{Name: "kafkajs", tools: []string{"npm", "node"}, install: npm, run: []string{"node", "client.js"}, InOrder: true}
	Platformatic = Library{Name: "@platformatic/kafka", folder: "platformatic", tools: []string{"npm", "node"}, install: npm,
		run: []string{"node", "client.js"}, InOrder: true}
	KafkaPython = Library{Name: "kafka-python", tools: []string{"python3"}, install: pip, run: python}
	AIOKafka    = Library{Name: "aiokafka", tools: []string{"python3"}, install: pip, run: python, InOrder: true}
	RSKafka     = Library{Name: "rskafka", tools: []string{"cargo"}, install: "cargo build -q --release --locked && mv target/release/client . && rm -r target",
		run: []string{"./client"}, InOrder: true, NotIdempotent: "it has no idempotent producer", NoAdmin: "it can't read settings"}
)

// OldLibrdkafka is the version in Debian 12. It stops for good on some errors that newer
// versions survive. While it waits for a broker, it keeps all CPUs busy, so it runs with
// idle priority.
var OldLibrdkafka = Library{Name: "librdkafka-2.0.2", folder: "confluent-kafka-go", tools: []string{"gcc", "chrt"},
	install: goBuildOld, run: []string{"chrt", "--idle", "0", "./program"}}

// All lists the libraries in the order of the tables.
var All = []Library{Java, OldJava, Kcat, Librdkafka, Confluent, Sarama, FranzGo, KafkaGo, KafkaJS, Platformatic, KafkaPython, AIOKafka, RSKafka}

// Job is a producer's task.
type Job struct {
	Bootstrap  []string
	Topic      string
	Client     string // the client id
	Idempotent bool
	Codec      string // empty: none
}

// Answer is a program's answer for one record.
type Answer struct {
	Seq       int64
	Partition int32
	Offset    int64 // −1 if the library doesn't know it
	Err       error
}

// Producer is a program that takes records.
type Producer struct {
	program *program
	records io.WriteCloser

	mu    sync.Mutex
	equal []int64 // sequence numbers of equal records that are unanswered
}

// EqualSeq is the sequence number in the values of all equal records.
const EqualSeq = 1 << 40

// Start runs the program and calls on for each answer, in order.
func (l Library) Start(ctx context.Context, j Job, on func(Answer)) (*Producer, error) {
	if j.Codec == "" {
		j.Codec = Codecs[0]
	}
	p, err := l.program(ctx, "produce", strings.Join(j.Bootstrap, ","), j.Topic, j.Client, fmt.Sprint(j.Idempotent), j.Codec)
	if err != nil {
		return nil, err
	}
	records, err := p.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	producer := &Producer{program: p, records: records}
	return producer, p.start(func(line string) {
		if a, ok := answerIn(line); ok {
			on(producer.named(a))
		}
	})
}

// answerIn parses the line that a program prints for an answer.
func answerIn(line string) (a Answer, ok bool) {
	a.Offset = -1
	if _, err := fmt.Sscanf(line, "ack %d %d %d", &a.Seq, &a.Partition, &a.Offset); err == nil {
		return a, true
	}
	if _, err := fmt.Sscanf(line, "error %d", &a.Seq); err == nil {
		a.Err = fmt.Errorf("%s", strings.SplitN(line, " ", 3)[2])
		return a, true
	}
	return a, false
}

// named gives an answer for an equal record the number of one that is still unanswered. It
// doesn't matter which one, since they are equal.
func (p *Producer) named(a Answer) Answer {
	p.mu.Lock()
	defer p.mu.Unlock()
	if a.Seq == EqualSeq && len(p.equal) > 0 {
		a.Seq, p.equal = p.equal[0], p.equal[1:]
	}
	return a
}

// Send lets the program send the record client:seq.
func (p *Producer) Send(partition int32, client string, seq int64) error {
	_, err := fmt.Fprintf(p.records, "%d %s:%d\n", partition, client, seq)
	return err
}

// SendEqual lets the program send a record with the value EqualValue(client). Its answer
// has the number seq.
func (p *Producer) SendEqual(partition int32, client string, seq int64) error {
	p.mu.Lock()
	p.equal = append(p.equal, seq)
	p.mu.Unlock()
	return p.Send(partition, client, EqualSeq)
}

// EqualValue is the value of all equal records of a client.
func EqualValue(client string) string { return fmt.Sprintf("%s:%d", client, int64(EqualSeq)) }

// IsEqual reports whether Produce sends a record as one of the equal ones: every
// fourth.
func IsEqual(seq int64) bool { return seq%4 == 3 }

// Close waits until all records are answered and the program has ended.
func (p *Producer) Close() error {
	p.records.Close()
	return p.program.wait()
}

// burst is how many records Produce sends between pauses.
const burst = 20

// Produce sends count records of the job's client, in turn to partitions, with
// pauses of pace between bursts, and calls on for each answer, in order.
func (l Library) Produce(ctx context.Context, j Job, count, partitions int, pace time.Duration, on func(Answer)) error {
	p, err := l.Start(ctx, j, on)
	if err != nil {
		return err
	}
	for i := range count {
		send := p.Send
		if IsEqual(int64(i)) {
			send = p.SendEqual
		}
		if send(int32(i%partitions), j.Client, int64(i)) != nil {
			break // Close tells why
		}
		if i%burst == burst-1 {
			time.Sleep(pace)
		}
	}
	return p.Close()
}

// Clicks are workers that send equal messages, one after the other. Each message has a new
// producer.
type Clicks struct {
	program *program
	stop    io.Closer
}

// Click starts the workers. It calls sent before a message, and on for each
// answer. When ctx ends, the program is killed.
func (l Library) Click(ctx context.Context, bootstrap []string, topic string, workers int, sent func(), on func(Answer)) (*Clicks, error) {
	p, err := l.program(ctx, "click", strings.Join(bootstrap, ","), topic, fmt.Sprint(workers))
	if err != nil {
		return nil, err
	}
	stop, err := p.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	return &Clicks{p, stop}, p.start(func(line string) {
		if line == "sent" {
			sent()
		} else if a, ok := answerIn(line); ok {
			on(a)
		}
	})
}

// Close stops the workers. It returns when all messages are answered and the program has
// ended.
func (c *Clicks) Close() error {
	c.stop.Close()
	return c.program.wait()
}

// Consume calls on for each of a topic's first count records.
func (l Library) Consume(ctx context.Context, bootstrap, topic string, count int, on func(partition int32, offset int64, value []byte)) error {
	p, err := l.program(ctx, "consume", bootstrap, topic, fmt.Sprint(count))
	if err != nil {
		return err
	}
	err = p.start(func(line string) {
		var partition int32
		var offset int64
		var value []byte
		if _, err := fmt.Sscanf(line, "read %d %d %s", &partition, &offset, &value); err == nil {
			on(partition, offset, value)
		}
	})
	if err != nil {
		return err
	}
	return p.wait()
}

// Version returns the library's version, as the library reports it.
func (l Library) Version(ctx context.Context) (string, error) {
	p, err := l.program(ctx, "version")
	if err != nil {
		return "", err
	}
	var version bytes.Buffer
	if err := p.start(func(line string) { version.WriteString(line) }); err != nil {
		return "", err
	}
	err = p.wait()
	return version.String(), err
}
