package ask

import (
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A program may create a producer for each message, as PHP and scripts do. Each of its connections has to confirm the
// topic. So Oncegate remembers the topics that a client has written to, and asks about them in the round trip of the
// client's first request.

const (
	maxRecentClients = 1000
	maxRecentTopics  = 4
)

// recentTopics holds the names of the topics that each client has last begun to write to, by the client's digest.
type recentTopics struct {
	mu sync.Mutex
	of map[string][]string
}

func (r *recentTopics) note(client string, names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.of == nil || len(r.of) >= maxRecentClients {
		r.of = make(map[string][]string)
	}
	all := slices.Concat(names, slices.DeleteFunc(slices.Clone(r.of[client]), func(old string) bool { return slices.Contains(names, old) }))
	r.of[client] = slices.Clone(all[:min(len(all), maxRecentTopics)])
}

func (r *recentTopics) get(client string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.of[client]
}

// AskAhead asks about the topics that the client will probably write to. It does not wait. ConfirmTopics uses the response.
func (b *Broker) AskAhead() {
	e := b.client.Endpoint
	names := b.cfg.recent.get(b.client.Digest())
	if e.Node < 0 || len(names) == 0 || !e.Offered().Serves(kmsg.Metadata, WithTopicIDs) || b.cfg.Cluster.LacksLogin() {
		return
	}
	b.ahead = b.postAbout(names)
}
