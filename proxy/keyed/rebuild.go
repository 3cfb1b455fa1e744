package keyed

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/upstream"
)

// reader collects the keys of stored records.
type reader struct {
	k       *Keys
	ctx     context.Context
	cluster *upstream.Cluster
	idOf    func(topic string) [16]byte
	log     *zap.Logger

	since  time.Time
	all    []keys.Stored // not in use yet
	read   int64         // records
	told   time.Time
	whole  int64           // since when no key is missing
	warned map[string]bool // the topics that could not be read at first
}

// unreadTopic is a topic whose log is not read to its end.
type unreadTopic struct {
	name       string
	rule       *Rule
	identity   records.Identity
	partitions []unreadPartition
}

type unreadPartition struct {
	index int32
	next  int64 // the offset at which to go on; −1 at first
	at    int64 // when the record before it was stored
}

// ReadBack reads the keys of the last Config.Window from their topics, if they were lost.
// Until then, clients get a retriable error for these topics. A topic that can't be read does not
// delay the others.
func (k *Keys) ReadBack(ctx context.Context, cluster *upstream.Cluster, idOf func(topic string) [16]byte, log *zap.Logger) {
	if k == nil || !k.rebuilding.Load() {
		return
	}
	now := time.Now()
	r := &reader{k: k, ctx: ctx, cluster: cluster, idOf: idOf, log: log, since: now.Add(-k.Window), told: now, warned: make(map[string]bool)}
	r.whole = r.since.UnixMilli()
	log.Info("reading the keys of stored records from their topics; until that is done, producers get NOT_ENOUGH_REPLICAS for these topics", zap.Time("since", r.since))
	var left []*unreadTopic
	listed := r.insist(func() bool {
		all, err := cluster.Topics()
		left = r.withKeys(all)
		return cluster.Guarded() || r.isOver("all topics", err)
	})
	if cluster.Guarded() { // without a login, keys are not used; the next start may have one
		k.rebuilding.Store(false)
		return
	}
	if len(left) == 0 { // a rule that is enforced later knows no earlier keys
		r.whole = now.UnixMilli()
	}
	if listed && r.insist(func() bool {
		before := len(left)
		left = slices.DeleteFunc(left, func(t *unreadTopic) bool {
			err := r.readTopic(t)
			return r.isDeleted(t, err) || r.isOver(t.name, err)
		})
		if len(left) == 0 || len(left) < before {
			r.use(left)
		}
		return len(left) == 0
	}) {
		log.Info("the keys of stored records are known again", zap.Int("keys", k.Stats().Stored), zap.Int64("records", r.read), zap.Duration("took", time.Since(now)))
	}
}

// insist calls f once a second until it has succeeded. It returns false if ctx ends.
func (r *reader) insist(f func() bool) bool {
	for !f() {
		select {
		case <-time.After(time.Second):
		case <-r.ctx.Done():
			return false
		}
	}
	return true
}

// withKeys returns the topics whose records have keys.
func (r *reader) withKeys(all map[string][]int32) (unread []*unreadTopic) {
	for name, partitions := range all {
		rule := r.k.rules.Load().Of(name)
		if !rule.Enforced() {
			continue
		}
		id := r.idOf(name)
		t := &unreadTopic{name: name, rule: rule, identity: rule.Identity(id)}
		for _, index := range partitions {
			t.partitions = append(t.partitions, unreadPartition{index: index, next: -1, at: r.since.UnixMilli()})
		}
		unread = append(unread, t)
	}
	return unread
}

// use makes the keys known that were read so far. Only the producers of the topics in left still
// have to wait.
func (r *reader) use(left []*unreadTopic) {
	k := r.k
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(left) > 0 || k.log == nil {
		k.known.Refill(r.whole, r.all)
	} else if err := k.log.Refill(r.whole, r.all); err != nil {
		r.log.Error("the keys can't be written to STATE_DIR now; if Oncegate restarts before that works, it reads them from their topics again", zap.Error(err))
	}
	r.all, k.unread = nil, make(map[string]bool)
	for _, t := range left {
		k.unread[t.name] = true
	}
	k.rebuilding.Store(len(left) > 0)
}

// readTopic reads a topic's log to its end. After an error, it goes on where it was.
func (r *reader) readTopic(t *unreadTopic) error {
	if t.rule.By == records.ByKey {
		if compacted, err := r.cluster.Compacts(t.name); compacted || err != nil {
			return err // the keys of a compacted topic are not used
		}
	}
	for ; len(t.partitions) > 0; t.partitions = t.partitions[1:] {
		p := &t.partitions[0]
		next, err := r.cluster.ReadBack(r.ctx, t.name, p.index, p.next, r.since, func(h *wire.BatchHeader, batch []byte) {
			at := time.Now().UnixMilli()
			if h.MaxTimestamp <= at { // a time in the future says nothing of later batches
				p.at = max(p.at, h.MaxTimestamp) // a later batch was not stored earlier, whatever it says
				at = p.at
			}
			r.add(h, batch, &t.identity, p.index, at)
		})
		if p.next = next; err != nil {
			return err
		}
	}
	return nil
}

// isDeleted reports whether an error means that a topic was deleted. A broker that has just started
// gives the same error, so the list of all topics has to confirm it.
func (r *reader) isDeleted(t *unreadTopic, err error) bool {
	if !errors.Is(err, sarama.ErrUnknownTopicOrPartition) {
		return false
	}
	all, err := r.cluster.Topics()
	if err != nil {
		return false
	}
	id := r.idOf(t.name)
	return all[t.name] == nil || string(id[:]) != t.identity.Scope
}

// isOver reports whether nothing more is to be read from a topic. If Oncegate may not read, it
// goes on without these keys.
func (r *reader) isOver(topic string, err error) bool {
	switch {
	case err == nil:
		return true
	case errors.Is(err, sarama.ErrTopicAuthorizationFailed):
		r.whole = time.Now().UnixMilli()
		r.log.Error("the keys of stored records can't be read, so messages may be stored twice; Oncegate's user needs READ on the topic, and for key also DESCRIBE_CONFIGS", zap.String("topic", topic), zap.Error(err))
		return true
	case !r.warned[topic] && r.ctx.Err() == nil:
		r.warned[topic] = true
		r.log.Warn("the keys of stored records can't be read yet; Oncegate keeps trying", zap.String("topic", topic), zap.Error(err))
	}
	return false
}

// add adds the keys of one batch. A transaction may have been aborted, so its records don't count.
func (r *reader) add(h *wire.BatchHeader, batch []byte, identity *records.Identity, index int32, at int64) {
	if h.Control() || h.Transactional() {
		return
	}
	decoded, whole, err := records.DecodeStored(batch)
	if err != nil {
		return // its keys were not used before, either
	}
	all, _ := decoded.Keys(identity)
	for i, one := range all {
		place := keys.Place{Partition: index, Offset: h.BaseOffset + int64(i), Sum: one.Sum}
		if !whole {
			place.Offset = -1 // unknown
		}
		if one.Key != (keys.Key{}) {
			r.all = append(r.all, keys.Stored{Key: one.Key, Place: place, At: at})
		}
	}
	r.read += int64(len(all))
	if room := r.k.known.Room(); len(r.all) > 2*room+records.MaxRecords {
		keys.Sort(r.all)
		r.all = append(r.all[:0], r.all[len(r.all)-room:]...)
		r.whole = max(r.whole, r.all[0].At)
	}
	if time.Since(r.told) > 10*time.Second {
		r.told = time.Now()
		r.log.Info("still reading keys from their topics", zap.Int64("records", r.read), zap.Time("reached", time.UnixMilli(at)))
	}
}
