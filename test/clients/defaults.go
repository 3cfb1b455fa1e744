package clients

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// Java39 is the last version of Apache's client before 4.0. Unlike later ones, it never goes back
// to its bootstrap server.
var Java39 = Library{Name: "java-3.9", folder: Java.folder, tools: Java.tools, install: maven("3.9.1"), run: java}

// OldKafkaPython is the last version of kafka-python for over four years. It keeps a message while its connection is
// refused, but never retries one that it has sent. sed mends an import that fails since Python 3.12.
var OldKafkaPython = Library{Name: "kafka-python-2.0", folder: KafkaPython.Name, tools: KafkaPython.tools, run: python,
	install: "python3 -m venv venv && venv/bin/pip install -q kafka-python==2.0.2 && " +
		"sed -i.orig '/^from kafka.vendor.six.moves import range$/d' venv/lib/*/site-packages/kafka/codec.py"}

// IdleAfter returns the library with a program whose command "defaults" closes a connection that has been idle for this
// long. Java and kafka-python would do so after nine minutes, franz-go and kafka-go within a minute. The others never do,
// and ignore this.
func (l Library) IdleAfter(d time.Duration) Library {
	l.env = append(slices.Clip(l.env), fmt.Sprint("IDLE_MS=", d.Milliseconds()))
	return l
}

// Untuned is a program that sets nothing but the bootstrap server, and what its library can't work
// without. The programs of Java, librdkafka, sarama, kafka-go, franz-go, kafkajs and kafka-python
// have two such commands:
//
//	defaults BOOTSTRAP TOPIC
//	group BOOTSTRAP TOPIC
//
// The first reads lines "NAME VALUE", and hands the records to the library as they come. A record's
// key is its name up to the first "#". The program prints the library's answer, "ack NAME" or
// "error NAME MESSAGE", and never sends a record again by itself. At its start, it waits for as long
// as its library says that no broker is there. Any other error then ends it.
// The second is a member of the consumer group TOPIC, and prints "read PARTITION OFFSET KEY".
// Both end when their input has ended.
type Untuned struct {
	program *program
	input   io.Writer
}

// ProduceUntuned starts a producer, and calls on for each answer. When ctx ends, the program is killed.
func (l Library) ProduceUntuned(ctx context.Context, bootstrap []string, topic string, on func(name string, err error)) (*Untuned, error) {
	return l.untuned(ctx, "defaults", bootstrap, topic, func(line string) {
		switch words := strings.SplitN(line, " ", 3); {
		case len(words) == 2 && words[0] == "ack":
			on(words[1], nil)
		case len(words) == 3 && words[0] == "error":
			on(words[1], errors.New(words[2]))
		}
	})
}

// ConsumeUntuned starts a member of a group, and calls on for each record. When ctx ends, the
// program is killed.
func (l Library) ConsumeUntuned(ctx context.Context, bootstrap []string, topic string, on func(partition int32, offset int64)) (*Untuned, error) {
	return l.untuned(ctx, "group", bootstrap, topic, func(line string) {
		var partition int32
		var offset int64
		if _, err := fmt.Sscanf(line, "read %d %d", &partition, &offset); err == nil {
			on(partition, offset)
		}
	})
}

func (l Library) untuned(ctx context.Context, command string, bootstrap []string, topic string, on func(line string)) (*Untuned, error) {
	p, err := l.program(ctx, command, strings.Join(bootstrap, ","), topic)
	if err != nil {
		return nil, err
	}
	input, err := p.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	return &Untuned{p, input}, p.start(on)
}

// Send hands a record to a producer. It waits while the program reads no input. Neither name nor
// value may contain white space.
func (u *Untuned) Send(name, value string) error {
	_, err := fmt.Fprintln(u.input, name, value)
	return err
}

// Wait returns when the program has ended.
func (u *Untuned) Wait() error { return u.program.wait() }
