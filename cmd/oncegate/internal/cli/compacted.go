package cli

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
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

// A topic can be changed to compacted, so the answers are forgotten after this time.
const policiesKnownFor = time.Hour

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
		if err := w.askAboutNew(ctx, known); err != nil {
			pause = min(2*pause, policiesKnownFor)
		} else {
			pause = time.Second
		}
	}
}

// askAboutNew asks about the topics that were written since the last call, and are not known. After an error, they are
// left for the next call.
func (w *compactedWatch) askAboutNew(ctx context.Context, known map[string]bool) error {
	// Without a login, Oncegate can't ask. And a Kafka without idempotence gets no producer ids.
	if w.cluster.Guarded() || w.dialer.Emulates() {
		return nil
	}
	names := slices.DeleteFunc(w.stamped.Take(), func(name string) bool { return known[name] })
	policies, err := kafkalog.AskPolicies(ctx, w.cluster, names)
	for name, policy := range policies {
		known[name] = policy != kafkalog.PolicyNotNow // otherwise the topic comes up again with its next write
		if policy == kafkalog.PolicyCompact {
			warn(w.page, w.log, "compacted "+name, telemetry.Warning{Kind: notice.CompactedIsStamped, Topic: name})
		}
	}
	if err != nil {
		for _, name := range names {
			w.stamped.Add(name)
		}
	}
	return err
}
