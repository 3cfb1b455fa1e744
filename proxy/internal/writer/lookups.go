package writer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/upstream"
)

// lookups lets all connections share their Metadata requests. When a broker fails, they all ask at once.
type lookups struct {
	mu      sync.Mutex
	byTopic map[string]*lookup
}

// lookup is a Metadata request.
type lookup struct {
	done     chan struct{}
	response *kmsg.MetadataResponse // nil if no broker has answered
}

// question is what a connection wants to know.
type question struct {
	names    []string
	withIDs  bool
	isRepeat bool // the last response has not helped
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
		all.byTopic = make(map[string]*lookup)
	}
	own := &lookup{done: make(chan struct{})}
	var missing []string
	for _, name := range q.names {
		l := all.byTopic[name]
		if l == nil || !q.isRepeat && l.isDone() {
			l, missing = own, append(missing, name)
			all.byTopic[name] = own
		}
		if !slices.Contains(joined, l) {
			joined = append(joined, l)
		}
	}
	if missing != nil {
		go all.run(cluster, own, question{missing, q.withIDs, q.isRepeat})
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
	resp, err := cluster.Ask(aboutTopics(q.names, q.withIDs), q.isRepeat)
	if err == nil {
		l.response = resp.(*kmsg.MetadataResponse)
		for i := range l.response.Topics {
			if t := &l.response.Topics[i]; t.Topic != nil && t.ErrorCode == 0 {
				cluster.NoteLeaders(*t.Topic, t)
			}
		}
	}
	close(l.done)
	time.AfterFunc(sharedFor, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		for _, name := range q.names {
			if all.byTopic[name] == l {
				delete(all.byTopic, name)
			}
		}
	})
}
