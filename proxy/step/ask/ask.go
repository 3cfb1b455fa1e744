// Package ask sends Oncegate's own requests to a broker. They go over a client's upstream connection,
// between the client's requests, and the client does not see the responses.
//
// If the client has logged in to the broker itself, this is the only way to ask a broker
// anything: the request then runs with the client's rights. So Oncegate gets producer ids and
// topic ids without a login of its own.
package ask

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/kafkalog/lockstep"
	"github.com/oncegate/oncegate/internal/kafka/versions"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/proxy/step"
)

// Config is what the brokers of all connections share.
type Config struct {
	*step.Common
	unstamped notices.Once
	recent    recentTopics
}

// HasUnstamped reports whether the brokers have refused a request that stamps need, on any connection.
func (c *Config) HasUnstamped() bool { return c.unstamped.Any() }

// Broker asks the broker of one connection. Only the goroutine that reads the requests may ask.
type Broker struct {
	// Tasks decide on the batches of a request side by side. Reconfirm and all requests about a log yield, so the
	// batches share their round trips.
	Tasks lockstep.Tasks

	cfg    *Config
	client *step.Client
	conn   step.Conn
	view   *step.View // the request that is being decided on

	via func(kmsg.Request) (kmsg.Response, error) // see Via; nil for the client's own connection

	logs           kafkalog.ClientConn
	reconfirming   map[string]func() error   // see Reconfirm; by topic
	confirmed      map[uint32]struct{}       // see ConfirmTopics; by the topic's handle in Client.Topics
	rights         map[uint32]access         // by the topic's handle
	doubts         atomic.Bool               // see Doubt
	justConfirmed  []string                  // the topics that are confirmed for the current request
	once           map[string]kafkalog.Await // see Once; by the request's bytes
	hasAsked       bool                      // one of these two may be set
	askedAt        step.Cutoff               // see NextRequest
	ahead          func() error              // waits for the response to AskAhead; nil if there is none
	leased         kafkalog.Await            // the same for LeaseAhead
	loginConfirmed bool
	unstampable    atomic.Bool
}

// Init prepares b for a client, whose requests are read into view.
func (b *Broker) Init(cfg *Config, client *step.Client, view *step.View) {
	b.cfg, b.client, b.conn, b.view = cfg, client, client.Conn, view
	b.logs.Merger = &kafkalog.Merger{Send: b.postIfOffered, Yield: b.Tasks.Yield}
	b.logs.Refusal = &cfg.EndRefusal
}

// Via returns a Broker that asks in another way, and knows nothing yet. It is for Verify and ListOffsets, in another
// goroutine. ask must refuse the requests that its broker does not know.
func (b *Broker) Via(ctx context.Context, ask kafkalog.Ask) *Broker {
	via := func(req kmsg.Request) (kmsg.Response, error) { return ask(ctx, req) }
	return &Broker{cfg: b.cfg, client: b.client, conn: b.conn, via: via}
}

// Send sends a request, and decodes the response.
func (b *Broker) Send(req kmsg.Request) (kmsg.Response, error) { return b.post(req)() }

// post sends a request, and returns a function that waits for the response.
func (b *Broker) post(req kmsg.Request) kafkalog.Await {
	if b.via != nil {
		resp, err := b.via(req)
		return func() (kmsg.Response, error) { return resp, err }
	}
	req, _ = b.client.Endpoint.Offered().Fit(req) // that may be out of date, so only postIfOffered refuses a request
	await := b.conn.RoundTrip(req)
	return func() (kmsg.Response, error) {
		a, err := await()
		if err != nil {
			return nil, err
		}
		resp, err := wire.DecodeResponse(req.Key(), req.GetVersion(), a)
		if err != nil {
			b.StopStamping(fmt.Sprintf("their answer can't be read: %v", err))
			return nil, ErrUnstampable
		}
		return resp, nil
	}
}

// postIfOffered calls post, but refuses a request that the broker doesn't support, since the broker
// would close the connection. It answers ApiVersions with what is known.
func (b *Broker) postIfOffered(req kmsg.Request) kafkalog.Await {
	if b.via != nil {
		return b.post(req)
	}
	offered, err := b.offered()
	var local kmsg.Response
	switch {
	case err != nil:
	case req.Key() == int16(kmsg.ApiVersions):
		local = &kmsg.ApiVersionsResponse{ApiKeys: offered}
	case !offered.Serves(kmsg.Key(req.Key()), req.GetVersion()):
		err = ErrNotOffered
	default:
		return b.post(req)
	}
	return func() (kmsg.Response, error) { return local, err }
}

// Once sends a request, unless Once has sent an equal one for the same request of the client. So a request can
// be sent ahead of time, together with others.
func (b *Broker) Once(req kmsg.Request) (await kafkalog.Await) {
	if b.once == nil {
		b.once = make(map[string]kafkalog.Await)
	}
	text := string(wire.AppendRequest(nil, 0, "", req))
	if b.once[text] == nil {
		b.noteAsking()
		b.once[text] = sync.OnceValues(b.postIfOffered(req))
	}
	return b.once[text]
}

// ErrNotOffered means that the broker does not know a request.
const ErrNotOffered = sarama.ErrUnsupportedVersion

// Serves reports whether the broker takes a request that needs this version or a newer one. Otherwise it would close the
// connection.
func (b *Broker) Serves(key kmsg.Key, needed int16) (bool, error) {
	offered, err := b.offered()
	return offered.Serves(key, needed), err
}

// offered returns the broker's versions. The response is kept until a connection to the broker breaks.
func (b *Broker) offered() (versions.Offered, error) {
	generation, known := b.client.Endpoint.Generation(), b.client.Endpoint.Versions.Load()
	if known != nil && known.Generation == generation && b.via == nil {
		return known.Offered, nil
	}
	resp, err := b.Send(kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return nil, err
	}
	if b.via != nil { // it may be another broker than the endpoint's
		return versions.In(resp.(*kmsg.ApiVersionsResponse)), nil
	}
	return b.client.Endpoint.NoteVersions(generation, resp.(*kmsg.ApiVersionsResponse)).Offered, nil
}

// ConfirmLogin makes sure that the client has logged in to the broker, if clients do that
// themselves. It sends an empty Produce request, which the broker answers only after a login.
// A client that has not logged in must not hold up the batches of others. await is nil if there is nothing to wait for.
func (b *Broker) ConfirmLogin() (await func() error) {
	if b.loginConfirmed || !b.cfg.Cluster.LacksLogin() {
		return nil
	}
	nothing := kmsg.NewPtrProduceRequest()
	nothing.Version, nothing.Acks, nothing.TimeoutMillis = b.view.Header.Version, -1, step.RaisedTimeout
	posted := b.conn.RoundTrip(nothing)
	return func() error {
		_, err := posted()
		b.loginConfirmed = err == nil
		return err
	}
}

// ViewLog returns a reader of the log that batch i is for. It uses the client's connection.
func (b *Broker) ViewLog(i int) *kafkalog.Reader {
	part := &b.view.Partitions[i]
	return b.logs.Reader(b.client.Topics.Name(part.Topic, part.TopicID), part.Index)
}

// LogOf returns the log that a batch is for. It uses the client's connection, so it is read after the client's earlier
// batches are written. If the leader has moved, the client gets the error, and follows it.
func (b *Broker) LogOf(part *wire.ProducePartition) kafkalog.Log {
	return b.logs.Log(b.client.Topics.Name(part.Topic, part.TopicID), part.Index)
}
