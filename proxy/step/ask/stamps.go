package ask

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/backoff"
	"github.com/oncegate/oncegate/internal/kafka/kafkaerr"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/upstream"
)

// ErrUnstampable means that a request is forwarded without stamps.
var ErrUnstampable = errors.New("the brokers give no producer ids")

// Unstampable reports whether the broker has refused a request that stamps need. Then the connection's
// batches are forwarded unchanged.
func (b *Broker) Unstampable() bool { return b.unstampable.Load() }

// StopStamping makes the session forward its further batches unchanged.
func (b *Broker) StopStamping(why string) {
	b.unstampable.Store(true)
	b.NoteUnstampable(fmt.Errorf("%w: %s", upstream.ErrNoProducerIDs, why))
}

// NoteUnstampable logs the first reason why batches are not protected.
func (b *Broker) NoteUnstampable(err error) {
	if b.cfg.unstamped.First() {
		notice.StampingStopped.Log(b.client.Log(), zap.Error(err))
	}
}

// CheckForStamps checks that the broker supports the requests that Oncegate has to send with the client's
// login. If not, it calls StopStamping.
func (b *Broker) CheckForStamps() error {
	offered, err := b.offered()
	if err != nil {
		return err
	}
	if !offered.Serves(kmsg.InitProducerID, 0) {
		b.StopStamping("they don't know InitProducerId")
	} else if !offered.Serves(kmsg.Metadata, WithTopicIDs) {
		b.StopStamping("they are older than Kafka 2.8, so Oncegate needs a login of its own (UPSTREAM_SASL_MECHANISM)")
	}
	return nil
}

// LeaseAhead sends the request of ProducerID, and does not wait. The response counts for the current request only.
func (b *Broker) LeaseAhead() {
	if b.leased == nil && !b.cfg.Dialer.Emulates() && !b.client.Endpoint.InitProducerIDBreaker.HasFailed() {
		b.leased = b.post(kmsg.NewPtrInitProducerIDRequest())
	}
}

// ProducerID gets a producer id with the client's login. It asks again while the broker waits for a block of
// producer ids from the controller. Brokers then respond with COORDINATOR_LOAD_IN_PROGRESS, or with
// REQUEST_TIMED_OUT in the first releases of Kafka 3. If Kafka has no idempotence, Oncegate gives out the
// producer id itself.
func (b *Broker) ProducerID() (id int64, epoch int16, err error) {
	if b.cfg.Dialer.Emulates() {
		return b.cfg.Cluster.LeaseProducerID("")
	}
	if b.client.Endpoint.InitProducerIDBreaker.IsOpen() {
		b.StopStamping("they give no answer to InitProducerId")
		return 0, 0, ErrUnstampable
	}
	// A broker also closes a connection for an earlier request, such as a refused batch with acks=0. That must not
	// switch stamps off for other clients. A response to any request shows that the earlier ones are handled.
	if b.client.Endpoint.InitProducerIDBreaker.HasFailed() {
		if _, err := b.Send(kmsg.NewPtrApiVersionsRequest()); err != nil {
			return 0, 0, err
		}
	}
	deadline := time.Now().Add(b.cfg.GiveUp)
	var pauses backoff.Pauses
	for {
		sentAt, await := time.Now(), b.leased
		if b.leased = nil; await == nil {
			await = b.post(kmsg.NewPtrInitProducerIDRequest())
		}
		resp, err := await()
		b.client.Endpoint.InitProducerIDBreaker.Note(sentAt, err == nil)
		if err != nil {
			return 0, 0, err
		}
		r := resp.(*kmsg.InitProducerIDResponse)
		switch err := kafkaerr.FromCode(r.ErrorCode); {
		case err == nil:
			return r.ProducerID, r.ProducerEpoch, nil
		case !kafkaerr.IsRetriable(r.ErrorCode):
			b.StopStamping(fmt.Sprintf("they answer %v to the client's user, who needs WRITE on a topic", err))
			return 0, 0, ErrUnstampable
		}
		inTime := pauses.Wait(b.client.Ctx, deadline)
		if !inTime {
			return 0, 0, cmp.Or(b.client.Ctx.Err(), errors.New("the broker is still waiting for producer ids"))
		}
	}
}
