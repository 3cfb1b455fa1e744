package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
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
		return c.dialer.emulator.leaseID(), 0, nil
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
		return 0, 0, fmt.Errorf("%w: they are too old to know InitProducerId", ErrNoProducerIDs)
	}
	return 0, 0, fmt.Errorf("can't get a producer id: %w", err)
}

// awaitProducerID asks again while the broker waits for a block of producer ids from the
// controller. That happens after the broker's start, and after each thousand ids.
func (c *Cluster) awaitProducerID(clusterID string, limit time.Duration) (*sarama.InitProducerIDResponse, error) {
	deadline := time.Now().Add(limit)
	for wait := 10 * time.Millisecond; ; wait = min(2*wait, 500*time.Millisecond) {
		r, err := c.initProducerIDOf(clusterID)
		if err == nil && r.Err != sarama.ErrNoError {
			err = r.Err
		}
		// The broker calls this COORDINATOR_LOAD_IN_PROGRESS.
		if !errors.Is(err, sarama.ErrOffsetsLoadInProgress) || time.Now().Add(wait).After(deadline) {
			return r, err
		}
		time.Sleep(wait)
	}
}

func (c *Cluster) initProducerID() (*sarama.InitProducerIDResponse, error) {
	client, err := c.connected()
	if err != nil {
		return nil, err
	}
	r, err := client.InitProducerID()
	// The client forgets each broker that it could not ask.
	if err != nil && !errors.Is(err, sarama.ErrUnsupportedVersion) {
		err = c.describe(err)
		c.drop(client)
		c.Refresh()
	}
	return r, err
}

// initProducerIDOf asks a broker of the cluster with this id.
func (c *Cluster) initProducerIDOf(clusterID string) (*sarama.InitProducerIDResponse, error) {
	if clusterID == "" {
		r, err := patiently(nextAddress, c.initProducerID)
		if errors.Is(err, errSilent) {
			return c.initProducerIDAnywhere(clusterID)
		}
		// sarama's client may fail if several goroutines use it while it connects.
		if errors.Is(err, errReachable) {
			if r, again := c.initProducerIDAnywhere(clusterID); again == nil {
				return r, nil
			}
		}
		return r, err
	}
	r, err := c.initProducerIDAnywhere(clusterID)
	if err != nil && !errors.Is(err, ErrOtherCluster) {
		// sarama gives the best reason for a failure. Its result can't be used: it connects
		// again by itself, and may then reach another cluster.
		if _, why := patiently(nextAddress, c.initProducerID); why != nil && !errors.Is(why, errSilent) {
			err = why
		}
	}
	return r, err
}

func (c *Cluster) initProducerIDAnywhere(clusterID string) (*sarama.InitProducerIDResponse, error) {
	dial := c.dialOurs
	if clusterID != "" {
		dial = func(ctx context.Context, addr string) (net.Conn, error) { return c.dialOf(ctx, clusterID, addr) }
	}
	answer, err := c.askVia(dial, kmsg.NewPtrInitProducerIDRequest())
	if err != nil {
		return nil, err
	}
	r := answer.(*kmsg.InitProducerIDResponse)
	return &sarama.InitProducerIDResponse{Err: sarama.KError(r.ErrorCode), ProducerID: r.ProducerID, ProducerEpoch: r.ProducerEpoch}, nil
}
