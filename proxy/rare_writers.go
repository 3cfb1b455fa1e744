package proxy

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/counts"
)

// confirmEach is the time between two calls of confirmFailures.
const confirmEach = 10 * time.Second

// watchRareWriters runs until the proxy stops. It waits for Kafka, so it can't be a part of tick.
func (p *Proxy) watchRareWriters() {
	ticker := time.NewTicker(confirmEach)
	defer ticker.Stop()
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-ticker.C:
			p.confirmFailures(time.Now())
		}
	}
}

// confirmFailures asks Kafka whether the next write of a client that seldom writes would fail like its last ones. Without that,
// the verdict would either forget the failure between two writes, or outlast its cause.
func (p *Proxy) confirmFailures(now time.Time) {
	failures := &p.stats.Messages.Failures
	awaited := failures.AwaitingAttempt(now)
	if len(awaited) == 0 || p.cfg.Cluster.LacksLogin() {
		return
	}
	connected := make(map[counts.Target]bool)
	for _, s := range p.allSessions() {
		if c := s.Client(); !c.Disconnected.Load() {
			connected[counts.Target{Client: c.Name(), Host: c.Host}] = true
		}
	}
	const withRights = 8 // the version of Metadata (KIP-430)
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.AllowAutoTopicCreation, req.IncludeTopicAuthorizedOperations = withRights, false, true
	byTopic := make(map[string][]counts.Target)
	for to := range awaited {
		if to.Topic == "" || !connected[counts.Target{Client: to.Client, Host: to.Host}] {
			continue
		}
		if byTopic[to.Topic] == nil {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &to.Topic})
		}
		byTopic[to.Topic] = append(byTopic[to.Topic], to)
	}
	if len(req.Topics) == 0 {
		return
	}
	resp, err := kafkalog.AskAny(p.ctx, p.cfg.Cluster, req, false)
	meta, ok := resp.(*kmsg.MetadataResponse)
	if err != nil || !ok { // the page has another notice for that
		return
	}
	for i := range meta.Topics {
		t := &meta.Topics[i]
		if t.Topic == nil {
			continue
		}
		for _, to := range byTopic[*t.Topic] {
			if wouldFail(t, to.Partition, awaited[to].Code) {
				failures.Confirm(to, now)
			}
		}
	}
}

// wouldFail reports whether a topic's metadata still shows a cause for an error. A partition below 0 stands for any.
func wouldFail(t *kmsg.MetadataResponseTopic, partition int32, code int16) bool {
	// A broker that doesn't tell the rights sets only the sign bit.
	isDenied := t.AuthorizedOperations >= 0 && t.AuthorizedOperations&(1<<kmsg.ACLOperationWrite) == 0
	if t.ErrorCode != wire.None || code == wire.TopicAuthorizationFailed && isDenied {
		return true
	}
	lacksReplicas := code == wire.NotEnoughReplicas || code == wire.NotEnoughReplicasAfterAppend
	return slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
		return (partition < 0 || p.Partition == partition) && (p.Leader < 0 || lacksReplicas && len(p.ISR) < len(p.Replicas))
	})
}
