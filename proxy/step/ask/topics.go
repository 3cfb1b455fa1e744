package ask

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkaid"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/step"
	"github.com/oncegate/oncegate/upstream"
)

// ConfirmTopics asks the broker whether the request's topics are still those that Oncegate knew. Each
// connection asks once for itself: an older connection may hang, and not show that the broker has restarted
// with another log. Until a topic is confirmed, only the broker answers retries. missing is set if the broker
// has just said that it does not know a topic. If it has to ask, it calls meanwhile before it waits.
func (b *Broker) ConfirmTopics(meanwhile func()) (missing bool, _ error) {
	if !b.client.SASLPassthrough.Load() && b.cfg.Cluster.LacksLogin() {
		return false, nil
	}
	if await := b.ahead; await != nil {
		b.ahead = nil
		_ = await() // a topic that is not confirmed is asked for again
	}
	last := -1
	var names []string
	var unnamed []kafkaid.TopicID
	for i := range b.view.Partitions {
		part := &b.view.Partitions[i]
		if part.TopicIndex == last {
			continue
		}
		last = part.TopicIndex
		if b.IsConfirmed(b.client.Topics.Known(part.Topic, part.TopicID)) {
			continue
		}
		if name := b.client.Topics.Name(part.Topic, part.TopicID); name != "" {
			names = append(names, name)
		} else {
			unnamed = append(unnamed, part.TopicID)
		}
	}
	if len(unnamed) > 0 {
		more, err := b.askNames(unnamed)
		if err != nil && err != ErrUnstampable {
			return false, err
		}
		names = append(names, more...)
	}
	if len(names) == 0 {
		return false, nil
	}
	b.noteAsking()
	b.conn.Flush()
	var err error // these escape, so they are declared late
	var await func() error
	step.OnOwnStack(func() { await = b.postTopics(names) })
	meanwhile()
	step.OnOwnStack(func() { err = await() })
	switch err {
	case nil:
	case ErrNoTopic, sarama.ErrTopicAuthorizationFailed, ErrUnstampable: // the broker will tell the client
		return err == ErrNoTopic, nil
	default:
		return false, err
	}
	b.confirm(names)
	b.cfg.recent.note(b.client.Digest(), names)
	b.justConfirmed = append(b.justConfirmed, names...)
	return false, nil
}

// NextRequest is called before a request is decided on. The broker's last responses still count for it, provided that it had
// arrived when they were asked for. So a backlog of retries shares its round trips.
func (b *Broker) NextRequest() {
	b.leased = nil
	if b.hasAsked && b.conn.HasPassed(b.askedAt) {
		b.justConfirmed, b.once, b.hasAsked = nil, nil, false
	}
}

// noteAsking is called before a question whose response is kept.
func (b *Broker) noteAsking() {
	if !b.hasAsked && b.via == nil {
		b.askedAt, b.hasAsked = b.conn.Cutoff(), true
	}
}

// Reconfirm asks for the id of a batch's topic, unless the broker has confirmed it for the current request.
func (b *Broker) Reconfirm(part *wire.ProducePartition) error {
	name := b.client.Topics.Name(part.Topic, part.TopicID)
	if slices.Contains(b.justConfirmed, name) {
		return nil
	}
	if b.reconfirming == nil {
		b.reconfirming = make(map[string]func() error)
	}
	await := b.reconfirming[name]
	if await == nil {
		b.noteAsking()
		posted := b.postTopics([]string{name})
		await = sync.OnceValue(func() error {
			delete(b.reconfirming, name)
			err := posted()
			if err == nil {
				b.justConfirmed = append(b.justConfirmed, name)
			}
			return err
		})
		b.reconfirming[name] = await
	}
	b.Tasks.Yield()
	return await()
}

// DoubtTopics makes Reconfirm and Once ask again. It is called after a wait that may have been long.
func (b *Broker) DoubtTopics() { b.justConfirmed, b.once = nil, nil }

// IsConfirmed reports whether the broker has confirmed the topic with this handle.
func (b *Broker) IsConfirmed(topic uint32) bool {
	_, ok := b.confirmed[topic]
	return ok
}

// Confirmed returns the handles of the confirmed topics. The caller must not change them.
func (b *Broker) Confirmed() map[uint32]struct{} { return b.confirmed }

func (b *Broker) confirm(names []string) {
	if b.confirmed == nil || len(b.confirmed) >= MaxConfirmed {
		b.confirmed = make(map[uint32]struct{})
	}
	for _, name := range names {
		b.confirmed[b.client.Topics.Handle([]byte(name), kafkaid.NoTopicID)] = struct{}{}
	}
}

// MaxConfirmed is how many confirmed topics a session remembers, besides those of its last
// request.
const MaxConfirmed = 1000

// WithTopicIDs is the first Metadata version with topic ids (KIP-516, Kafka 2.8).
const WithTopicIDs = 10

// ErrNoTopic means that a topic does not exist.
var ErrNoTopic = errors.New("there is no such topic")

// postTopics asks for the ids of topics, and await records them in Client.Topics. It asks the broker that the
// session writes to: another one may not know yet that a topic was deleted and created again.
func (b *Broker) postTopics(names []string) (await func() error) {
	passthrough := b.client.SASLPassthrough.Load()
	if !passthrough && b.cfg.Cluster.LacksLogin() {
		return func() error { return nil }
	}
	for _, name := range names {
		b.cfg.Cluster.Watch(name)
	}
	hasIDs, err := b.Serves(kmsg.Metadata, WithTopicIDs)
	if !hasIDs {
		if passthrough {
			err = cmp.Or(err, ErrUnstampable)
		}
		return func() error { return err }
	}
	return b.postAbout(names)
}

// postAbout sends the request of postTopics.
func (b *Broker) postAbout(names []string) (await func() error) {
	req := upstream.AboutTopics(WithTopicIDs, names)
	req.IncludeTopicAuthorizedOperations = true
	posted := b.post(req)
	return func() error {
		resp, err := posted()
		if err != nil {
			return err
		}
		return b.learnTopics(names, resp.(*kmsg.MetadataResponse))
	}
}

// learnTopics records the broker's response about the topics with these names.
func (b *Broker) learnTopics(names []string, r *kmsg.MetadataResponse) error {
	if id := r.ClusterID; id != nil && !b.client.Topics.BelongTo(strings.Clone(*id)) { // the client has to connect again
		b.cfg.Kafka.NoteCluster(strings.Clone(*id))
		b.conn.Kill()
		return b.client.Ctx.Err()
	}
	var known []string
	missing := ErrNoTopic
	for _, t := range r.Topics {
		switch {
		case t.ErrorCode == wire.TopicAuthorizationFailed:
			missing = sarama.ErrTopicAuthorizationFailed
		case t.ErrorCode != wire.None || t.Topic == nil:
		case t.TopicID == kafkaid.NoTopicID && b.client.SASLPassthrough.Load():
			b.StopStamping("they have no topic ids, so Oncegate needs a login of its own (UPSTREAM_SASL_MECHANISM)")
			return ErrUnstampable
		default:
			name := strings.Clone(*t.Topic)
			b.client.Topics.Learn(name, t.TopicID)
			b.noteRights(b.client.Topics.Handle([]byte(name), kafkaid.NoTopicID), rights(t.AuthorizedOperations))
			b.cfg.Cluster.NoteLeaders(name, &t)
			known = append(known, name)
		}
	}
	b.confirm(known)
	if len(known) < len(names) {
		return missing
	}
	return nil
}

// NameOf returns the name of a batch's topic, "" if there is no such topic. Oncegate may have to
// ask for it, if the client uses only the topic's id.
func (b *Broker) NameOf(part *wire.ProducePartition) (name string, err error) {
	if name := b.client.Topics.Name(part.Topic, part.TopicID); name != "" {
		return name, nil
	}
	b.conn.Flush()
	if b.client.SASLPassthrough.Load() {
		_, err = b.askNames([]kafkaid.TopicID{part.TopicID})
	} else {
		err = b.cfg.Cluster.AskName(part.TopicID)
	}
	return b.client.Topics.Name(part.Topic, part.TopicID), err
}

// askNames asks for the names of topics whose ids a client knows, and Oncegate doesn't. That
// happens after a start of Oncegate. It records the names in Client.Topics.
func (b *Broker) askNames(ids []kafkaid.TopicID) (names []string, err error) {
	resp, err := b.Send(upstream.AboutTopics(upstream.AcceptsIDs, nil, ids...))
	if err != nil {
		return nil, err
	}
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		if t.ErrorCode == wire.None && t.Topic != nil {
			name := strings.Clone(*t.Topic)
			b.client.Topics.Learn(name, t.TopicID)
			names = append(names, name)
		}
	}
	return names, nil
}
