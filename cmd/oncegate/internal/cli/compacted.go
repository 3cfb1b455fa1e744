package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/report/counts"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/upstream"
)

// compactedWatch notes the compacted topics in which Oncegate has stored its producer ids, since some consumers can't
// read them. It asks Kafka after the writes, so that none waits for it.
type compactedWatch struct {
	stamped *counts.Topics
	cluster *upstream.Cluster
	dialer  *upstream.Dialer
	page    *telemetry.Warnings
	log     *zap.Logger
}

const (
	// A topic can be changed to compacted, so the answers are forgotten after this time.
	policiesKnownFor = time.Hour
	topicsPerAsk     = 500
)

// run watches until ctx ends.
func (w *compactedWatch) run(ctx context.Context) {
	known, since := make(map[string]bool), time.Now()
	for pause := time.Second; ; {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		if time.Since(since) > policiesKnownFor {
			known, since = make(map[string]bool), time.Now()
		}
		// Other code reports that Kafka does not answer. Some services never answer this, so ask more and more rarely.
		if err := w.askAboutNew(known); err != nil {
			pause = min(2*pause, policiesKnownFor)
		} else {
			pause = time.Second
		}
	}
}

// askAboutNew asks about the topics that were written since the last call, and are not known. After an error, they are
// left for the next call.
func (w *compactedWatch) askAboutNew(known map[string]bool) error {
	// Without a login, Oncegate can't ask. And a Kafka without idempotence gets no producer ids.
	if w.cluster.Guarded() || w.dialer.Emulates() {
		return nil
	}
	names := slices.DeleteFunc(w.stamped.Take(), func(name string) bool { return known[name] })
	for some := range slices.Chunk(names, topicsPerAsk) {
		if err := w.ask(some, known); err != nil {
			for _, name := range names {
				w.stamped.Add(name)
			}
			return err
		}
	}
	return nil
}

// ask notes the compacted ones among some topics. It adds to known those for which Kafka has given an answer or a final
// refusal. The others come up again with their next write.
func (w *compactedWatch) ask(names []string, known map[string]bool) error {
	const policy = "cleanup.policy"
	resp, err := w.cluster.Ask(upstream.AboutSettings(names, policy), false)
	if err != nil {
		return err
	}
	for _, topic := range resp.(*kmsg.DescribeConfigsResponse).Resources {
		name := strings.Clone(topic.ResourceName)
		known[name] = topic.ErrorCode == 0 || !kafkaerr.IsRetriable(topic.ErrorCode)
		isCompacted := slices.ContainsFunc(topic.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
			return c.Name == policy && c.Value != nil && strings.Contains(*c.Value, "compact")
		})
		if isCompacted {
			warn(w.page, w.log, "compacted "+name, telemetry.Warning{Kind: notice.CompactedIsStamped, Topic: name})
		}
	}
	return nil
}
