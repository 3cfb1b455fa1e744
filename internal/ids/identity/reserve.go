package identity

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A number may stand for a different schema in each context, so each topic requests it separately.
// A topic may make its first request while the registry is down. For that case the Registry keeps a
// reserve: the schema that the number has without a subject, and the topics for which the registry
// would return the same schema.

// reach says which topics may use a schema in reserve.
type reach struct {
	all    bool
	topics []string
}

func (r reach) has(topic string) bool { return r.all || slices.Contains(r.topics, topic) }

// bytes returns the size that the list counts for in the cache.
func (r reach) bytes() (n int) {
	const header = 16
	for _, topic := range r.topics {
		n += header + len(topic)
	}
	return n
}

// namedContext matches a URL that ends with a context. Confluent's registry searches other contexts
// only when it starts from the default one, whose name is a dot.
var namedContext = regexp.MustCompile(`/contexts/:?\.?\w[^/]*$`)

// reachOf returns the topics for which a number means the same schema with and without their
// subject. If the server has no choice of contexts, these are all topics. Otherwise they are the
// topics whose subject has the number in the default context, where the registry looks first. It
// proves nothing that the registry has no other context now: one may be added before the outage.
func (s *server) reachOf(ctx context.Context, number uint32) (reach, error) {
	if s.apicurio != "" || namedContext.MatchString(s.url) {
		return reach{all: true}, nil
	}
	_, err := s.get(ctx, s.url+"/contexts", confluentJSON)
	if isNoSuchPath(err) {
		return reach{all: true}, nil
	}
	body, err := s.get(ctx, fmt.Sprint(s.url, "/schemas/ids/", number, "/subjects"), confluentJSON)
	if err != nil && !isPermanent(err) {
		return reach{}, err
	}
	var subjects []string
	if err != nil || json.Unmarshal(body, &subjects) != nil {
		return reach{}, nil
	}
	var r reach
	for _, subject := range subjects {
		// A subject in another context begins with a colon, which no topic's name has.
		if topic, ok := strings.CutSuffix(subject, "-value"); ok {
			r.topics = append(r.topics, topic)
		}
	}
	return r, nil
}

// keepReserve is called when the registry has responded for an entry. If the entry is a topic's
// schema, it fetches or renews the reserve for its number. Nobody waits for that.
func (r *Registry) keepReserve(of *entry) {
	if of.id.topic == "" || of.got.schema == nil {
		return
	}
	r.lookUp(schemaID{kind: inReserve, number: of.id.number}, true)
}

// fromReserve returns the schema in reserve for a topic's number, if it applies to that topic.
func (r *Registry) fromReserve(id schemaID) (got loaded, ok bool) {
	e := r.entries[schemaID{kind: inReserve, number: id.number}]
	if id.topic == "" || e == nil || !e.got.reach.has(id.topic) {
		return loaded{}, false
	}
	got = e.got
	got.reach = reach{}
	return got, true
}
