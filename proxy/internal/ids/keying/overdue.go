package keying

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oncegate/oncegate/internal/recent"
	"github.com/oncegate/oncegate/internal/store/keystore"
)

// A client may have more in flight than a slow store takes within the client's timeout. It then sends everything again, also
// what is stored, and those repeats need the store, too. So once a client has given up on a connection in that way, it gets its
// responses in time: a batch for which the store has done nothing yet gets a retriable error. Other clients just wait,
// since some have few retries.

const (
	// A request may wait in the socket, behind its partition's job, and for the store. So each wait gets only a share of its timeout.
	timeoutShare = 6
	// minStoreWait shows that the store is to blame.
	minStoreWait = 2 * time.Second
	// timedOutFor is how long a client is remembered after its last overdue batch.
	timedOutFor = time.Minute
)

// timedOutClients has the clients that have given up while they were waiting for the store.
type timedOutClients struct {
	mu     sync.Mutex
	lastAt recent.Map[topicClient, time.Time]
}

// topicClient includes the topic, since many programs have their library's default client id.
type topicClient struct{ digest, topic string }

// has is called for each batch that has waited long.
func (all *timedOutClients) has(client topicClient, isDisconnected bool) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if lastAt, _ := all.lastAt.Get(client); !isDisconnected && time.Since(lastAt) > timedOutFor {
		return false
	}
	all.lastAt.Min = 1024
	all.lastAt.Put(client, time.Now())
	return true
}

// storeContext returns the context for a call of the store. If it has to queue, it fails once a job is overdue, unless any has
// claimed or written something.
func (s *Step) storeContext(jobs []*job) context.Context {
	mustGoOn := func(j *job) bool { return j.kb.Claimed || j.hasReplays || j.usesAcks0() }
	if !s.store.IsShared() || slices.ContainsFunc(jobs, mustGoOn) {
		return s.client.Ctx
	}
	jobs = slices.Clone(jobs) // so that the caller's slice stays on its stack
	return keystore.WithOverdue(s.client.Ctx, func(queued time.Duration) (isAny bool) {
		for _, j := range jobs {
			j.queued += queued
			isAny = isAny || j.isOverdue()
		}
		if isAny {
			s.client.Counts().ForStore.NoteTooLong()
		}
		return isAny
	})
}

func (j *job) isOverdue() bool {
	oldest, now := j.w.Parts[0], j.cfg.Clock.Now()
	share := time.Duration(oldest.TimeoutMillis) * time.Millisecond / timeoutShare
	if j.queued < minStoreWait || time.Duration(now-oldest.Request.Since) < share {
		return false
	}
	j.client.Conn.CheckForDisconnect(now, true) // unread requests hide the end of a connection
	return j.cfg.timedOut.has(topicClient{j.client.Digest(), j.kb.Topic}, j.client.Disconnected.Load())
}
