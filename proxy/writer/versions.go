package writer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/versions"
)

// noteVersions records the response to a new link's ApiVersions request. The lock is held.
func (l *link) noteVersions(resp kmsg.Response) {
	told, ok := resp.(*kmsg.ApiVersionsResponse)
	if !ok {
		return
	}
	offered := versions.In(told)
	l.versions.Store(&offered)
	if l.set.offeredBy == nil {
		l.set.offeredBy = make(map[int32]versions.Offered)
	}
	l.set.offeredBy[l.node] = offered
}

// offered returns the requests that the broker knows, or nil if it has not said. Any goroutine may call it.
func (l *link) offered() versions.Offered {
	if l.isHome {
		return l.set.client.Endpoint.Offered()
	}
	if own := l.versions.Load(); own != nil {
		return *own
	}
	return nil
}

// likelyOffered is offered, but guesses for a new link, whose first questions share the round trip of ApiVersions. If the guess is
// wrong, the broker answers that request before it closes the connection. So the next link knows better. The lock is held.
func (l *link) likelyOffered() versions.Offered {
	if offered := l.offered(); offered != nil {
		return offered
	}
	if earlier := l.set.offeredBy[l.node]; earlier != nil {
		return earlier
	}
	return l.set.client.Endpoint.Offered()
}

// accepts reports whether the broker knows the version of a client's request. In an upgrade, brokers differ.
func (l *link) accepts(version int16) bool { return l.isHome || l.offered().Has(kmsg.Produce, version) }

// produceVersion returns the version for a request of Oncegate's own.
func (l *link) produceVersion(ofClient int16) int16 {
	offered := l.offered()
	if offered == nil || ofClient >= withLeaderHints && l.accepts(ofClient) {
		return ofClient
	}
	return offered.Nearest(kmsg.Produce, max(ofClient, withLeaderHints))
}
