package match

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// Frameworks copy a record's headers when they deliver it again, and add some of their own. These
// are part of a record's id, so a change here changes ids that are already stored.
var (
	deliveryPrefixes = []string{
		"retry_topic-",                                                              // Spring Kafka, RetryTopicHeaders
		"kafka_dlt-", "kafka_original-", "kafka_exception-", "kafka_key-exception-", // Spring Kafka, KafkaHeaders
		"dead-letter-",      // SmallRye, KafkaDeadLetterQueue
		"delayed-retry-",    // SmallRye, KafkaDelayedRetryTopic
		"__connect.errors.", // Kafka Connect, DeadLetterQueueReporter
		"__streams.errors.", // Kafka Streams (KIP-1034)
	}
	deliveryNames = []string{
		"oncegate-again",
		// Spring Cloud Stream, KafkaMessageChannelBinder. HTTP proxies use the prefix, too.
		"x-original-topic", "x-original-partition", "x-original-offset",
		// Watermill: its Requeuer, and its poison queue, to which several handlers can send one message.
		"_watermill_requeuer_retries", "topic_poisoned", "handler_poisoned",
	}
)

// Deliveries names the headers that mark a new delivery, besides those of well-known frameworks.
// The names are separated by commas. A * stands for any characters.
type Deliveries string

// UnmarshalText implements encoding.TextUnmarshaler. It treats spaces as commas, and sorts the
// names. So equal lists are equal strings.
func (d *Deliveries) UnmarshalText(b []byte) error {
	names := strings.Fields(strings.ReplaceAll(string(b), ",", " "))
	for _, name := range names {
		if strings.HasPrefix(name, "!") || strings.HasPrefix(name, "header:") || strings.ContainsAny(name, `;="'`) {
			return fmt.Errorf("%q is not the name of a header", name)
		}
	}
	slices.Sort(names)
	*d = Deliveries(strings.Join(slices.Compact(names), ","))
	return nil
}

// Has reports whether a header marks a new delivery.
func (d Deliveries) Has(header string) bool {
	for _, prefix := range deliveryPrefixes {
		if strings.HasPrefix(header, prefix) {
			return true
		}
	}
	if d != "" {
		for pattern := range strings.SplitSeq(string(d), ",") {
			if fits(pattern, header) {
				return true
			}
		}
	}
	return slices.Contains(deliveryNames, header)
}

// fits reports whether a name matches a pattern in which only * is special. Unlike topics,
// headers may have any character.
func fits(pattern, name string) bool {
	part, pattern, more := strings.Cut(pattern, "*")
	name, ok := strings.CutPrefix(name, part)
	if !ok || !more {
		return ok && name == ""
	}
	for {
		part, pattern, more = strings.Cut(pattern, "*")
		if !more {
			return strings.HasSuffix(name, part)
		}
		_, name, ok = strings.Cut(name, part)
		if !ok {
			return false
		}
	}
}

var counterWords = []string{
	"retry", "retries", "retried", "attempt", "redeliver", "deliverycount", "receivecount", "failurecount", "errorcount",
	"handledcount", "requeue", "redrive", "replay", "resend", "reprocess", "deadletter", "dlq", "xdeath",
}

// LooksLikeCounter reports whether a header's name suggests that it counts deliveries. That is a
// guess, and only good for a hint in the log.
func LooksLikeCounter(header string) bool {
	var buf [64]byte
	letters := buf[:0]
	for i := 0; i < len(header) && len(letters) < len(buf); i++ {
		if c := header[i] | 0x20; 'a' <= c && c <= 'z' { // in lower case
			letters = append(letters, c)
		}
	}
	for _, word := range counterWords {
		if bytes.Contains(letters, []byte(word)) {
			return !bytes.Contains(letters, []byte("max")) // the limit is the same in each attempt
		}
	}
	return false
}

// IfMarksWereCopied is the advice about new deliveries that were found in a topic.
const IfMarksWereCopied = "a rule stores them, which is right if they were sent again on purpose; if not, they are duplicates, " +
	"and their producer must not copy the headers of its input (docs/reference/rules.md#new-deliveries)"
