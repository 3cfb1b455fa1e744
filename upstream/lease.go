package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/backoff"
)

// ErrNoProducerIDs means that the brokers give Oncegate no producer ids, and that trying again
// will not help.
var ErrNoProducerIDs = errors.New("the brokers give Oncegate no producer id")

// LeaseProducerID gets a producer id and its epoch from the brokers (InitProducerId, KIP-98),
// for a producer that sends none. Oncegate can't invent such an id, since it could belong to
// another producer. For the same reason the id must come from the right cluster: clusterID
// names it, or is "" for any. The call takes at most three times Config.DialTimeout. A broker
// that hangs delays it only briefly.
func (c *Cluster) LeaseProducerID(clusterID string) (id int64, epoch int16, err error) {
	if c.dialer.Emulates() {
		return c.dialer.emulator.LeaseID(), 0, nil
	}
	r, err := c.awaitProducerID(clusterID, 2*c.cfg.DialTimeout)
	switch {
	case err == nil:
		return r.ProducerID, r.ProducerEpoch, nil
	case errors.Is(err, sarama.ErrClusterAuthorizationFailed):
		return 0, 0, fmt.Errorf("%w: Oncegate's principal needs IDEMPOTENT_WRITE on the cluster, or WRITE on a topic", ErrNoProducerIDs)
	case errors.Is(err, errGuarded):
		return 0, 0, fmt.Errorf("%w: %w", ErrNoProducerIDs, err)
	case errors.Is(err, sarama.ErrUnsupportedVersion):
		return 0, 0, fmt.Errorf("%w: they know no version of InitProducerId that Oncegate can send", ErrNoProducerIDs)
	}
	return 0, 0, fmt.Errorf("can't get a producer id: %w", err)
}

// usualLoading is enough for a broker to get producer ids. One that takes longer may be cut off from the controller.
const usualLoading = time.Second

// awaitProducerID asks again while the broker waits for a block of producer ids from the
// controller. That happens after the broker's start, and after each thousand ids.
func (c *Cluster) awaitProducerID(clusterID string, limit time.Duration) (*kmsg.InitProducerIDResponse, error) {
	began := time.Now()
	deadline := began.Add(limit)
	var pauses backoff.Pauses
	for {
		r, err := c.initProducerID(clusterID)
		if err == nil && r.ErrorCode != 0 {
			err = sarama.KError(r.ErrorCode)
		}
		// The broker calls this COORDINATOR_LOAD_IN_PROGRESS.
		isLoading := errors.Is(err, sarama.ErrOffsetsLoadInProgress)
		if err != nil && (!isLoading || time.Since(began) > usualLoading) {
			c.leaseRefused.Store(true)
		}
		if !isLoading || !pauses.Wait(c.life, deadline) {
			return r, err
		}
	}
}

// initProducerID asks a broker of the cluster with this id. The link stays open afterwards, so that
// Oncegate notices when the broker ends (see OnConnect).
func (c *Cluster) initProducerID(clusterID string) (*kmsg.InitProducerIDResponse, error) {
	ctx, cancel := context.WithTimeout(c.life, c.cfg.DialTimeout)
	defer cancel()
	begin := lastBroker
	if c.leaseRefused.Swap(false) {
		begin = nextBroker
	}
	return askSome(ctx, c, cmp.Or(clusterID, c.wantedID()), begin, func(ctx context.Context, l *link) (*kmsg.InitProducerIDResponse, error) {
		resp, err := l.ask(ctx, c.cfg.ClientID, kmsg.NewPtrInitProducerIDRequest())
		if err != nil {
			return nil, err
		}
		return resp.(*kmsg.InitProducerIDResponse), nil
	})
}
