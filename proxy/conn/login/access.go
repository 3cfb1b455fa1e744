package login

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/internal/report/notice"
)

// allows reports whether clients may send requests with this api key. If Oncegate logs in to the
// brokers, every client acts with Oncegate's rights. Clients may then only produce, consume, ask for
// metadata and settings, and send what Config.AdminRequests names.
//
// Every process of a pod can use the port, and many clusters have no ACLs. So a new kind of request is refused until
// somebody has checked it.
func (c *Config) allows(key int16) bool {
	return wire.ForClients(key) || !c.Dialer.Identifies() || c.Cluster.LacksLogin() || slices.Contains(c.AdminRequests, key)
}

// offers reports whether clients are told of an api. A forbidden one is offered, too. Otherwise a client that needs it
// would blame the broker without sending it, and nobody could name the setting that allows it.
//
// Only forbidden apis that Oncegate does not know are hidden. No setting allows them, and a client that can do without a new
// api would try it if it were offered.
func (c *Config) offers(key int16) bool { return wire.KnownKey(key) || c.allows(key) }

// Offer rewrites the body of a broker's ApiVersions response for a client.
func (c *Config) Offer(version int16, body []byte) (_ []byte, err error) {
	body, err = wire.IntersectApiVersions(version, body)
	if err == nil && c.Dialer.Identifies() {
		body, err = wire.OfferOnly(version, body, c.offers)
	}
	if err == nil && c.Credentials != nil {
		body, err = wire.OfferSASL(version, body)
	}
	return body, err
}

// forbid refuses a request that the client may not send. If there is no simple error response for it,
// forbid returns an error, which ends the connection.
func (l *Login) forbid(h *wire.RequestHeader, request []byte) (kmsg.Response, error) {
	if !wire.KnownKey(h.Key) {
		return nil, &notice.Error{Kind: notice.UnknownRequest, Value: fmt.Sprint(h.Key)}
	}
	name := kmsg.NameForKey(h.Key)
	var r kmsg.Response
	if h.Len >= 0 {
		r = wire.Refusal(h.Key, h.Version, request[frame.LengthPrefix+h.Len:], notice.RequestForbidden.With(name))
	}
	if r == nil {
		return nil, &notice.Error{Kind: notice.ClosedAsForbidden, Value: name}
	}
	notice.RequestForbidden.LogWith(l.client.Log(), name)
	return r, nil
}
