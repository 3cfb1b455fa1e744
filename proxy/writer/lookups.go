package writer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/upstream"
)

// lookups lets connections share their Metadata requests. When a broker fails, they all ask at once.
//
// A request has its client's id, since some services name the leader by it, to keep traffic in a zone. So only
// connections with the same client id share one.
type lookups struct {
	mu      sync.Mutex
	byTopic map[subject]*lookup
	running int
}

type subject struct{ clientID, topic string }

// crowded is the number of running lookups from which further clients share one under Oncegate's own id. They would
// otherwise wait in line for the few connections that Oncegate has to a broker. If that names the wrong leader, the
// broker says so, and the client then gets a lookup of its own.
const crowded = 16

// lookup is a Metadata request.
type lookup struct {
	done     chan struct{}
	response *kmsg.MetadataResponse // nil if no broker has answered
}

// question is what a connection wants to know.
type question struct {
	clientID  string // "" for Oncegate's own
	names     []string
	wasDenied bool // a broker has answered a batch with an error
	withIDs   bool
	isRepeat  bool // the last response has not helped
}

// sharedFor is how long a response also serves those who repeat their question.
const sharedFor = 50 * time.Millisecond

// ask returns responses about some topics. A topic is missing if no broker has answered.
func (all *lookups) ask(ctx context.Context, cluster *upstream.Cluster, q question) (responses []*kmsg.MetadataResponse) {
	for _, l := range all.join(cluster, q) {
		select {
		case <-l.done:
		case <-ctx.Done():
			return nil
		}
		if l.response != nil {
			responses = append(responses, l.response)
		}
	}
	return responses
}

// join returns the lookups that cover a question. It starts one for the topics that have none.
func (all *lookups) join(cluster *upstream.Cluster, q question) (joined []*lookup) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byTopic == nil {
		all.byTopic = make(map[subject]*lookup)
	}
	if all.running >= crowded && !(q.wasDenied && q.isRepeat) {
		q.clientID = ""
	}
	own := &lookup{done: make(chan struct{})}
	var missing []string
	for _, name := range q.names {
		l := all.byTopic[subject{q.clientID, name}]
		if l == nil || !q.isRepeat && l.isDone() {
			l, missing = own, append(missing, name)
			all.byTopic[subject{q.clientID, name}] = own
		}
		if !slices.Contains(joined, l) {
			joined = append(joined, l)
		}
	}
	if missing != nil {
		q.names = missing
		all.running++
		go all.run(cluster, own, q)
	}
	return joined
}

func (l *lookup) isDone() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

func (all *lookups) run(cluster *upstream.Cluster, l *lookup, q question) {
	resp, err := cluster.AskAs(q.clientID, aboutTopics(q.names, q.withIDs), q.isRepeat)
	if err == nil {
		l.response = resp.(*kmsg.MetadataResponse)
		for i := range l.response.Topics {
			if t := &l.response.Topics[i]; t.Topic != nil && t.ErrorCode == 0 {
				cluster.NoteLeaders(*t.Topic, t)
			}
		}
	}
	all.mu.Lock()
	all.running--
	all.mu.Unlock()
	close(l.done)
	time.AfterFunc(sharedFor, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		for _, name := range q.names {
			if at := (subject{q.clientID, name}); all.byTopic[at] == l {
				delete(all.byTopic, at)
			}
		}
	})
}
