package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/kafkalog"
	"github.com/oncegate/oncegate/internal/kafka/leaders"
	"github.com/oncegate/oncegate/upstream/dial"
)

// NoteLeaders records the leaders of a watched topic, from a Metadata response that the caller has received.
func (c *Cluster) NoteLeaders(topic string, t *kmsg.MetadataResponseTopic) {
	told := kafkalog.LeadersIn(t)
	c.watch.setLeaders(topic, told)
	c.leaders.change(topic, func(k *leaders.Known) { k.Note(told) })
}

// leaderAddr asks for the address of a partition's leader. It is often called after a fault, so it asks
// another broker each time. The response updates all known leaders of the topic.
func (c *Cluster) leaderAddr(topic string, index int32) (string, error) {
	found, err := c.lookUp(c.life, nextBroker, leaders.Question{Topic: topic})
	switch {
	case err != nil:
	case index < 0 || int(index) >= len(found.Leaders):
		err = sarama.ErrUnknownTopicOrPartition
	case found.AddrOf(index) == "":
		err = sarama.ErrLeaderNotAvailable
	default:
		return found.AddrOf(index), nil
	}
	return "", fmt.Errorf("can't find out the leader of %s/%d: %w", topic, index, err)
}

// Leaders returns the way to the partitions' leaders, for reading their logs.
func (c *Cluster) Leaders() kafkalog.Brokers { return leaderBrokers{c, c.dialer.cfg.ClientID} }

// leaderBrokers implements kafkalog.Brokers.
type leaderBrokers struct {
	c        *Cluster
	clientID string // for RoundTrip
}

func (b leaderBrokers) As(clientID string) kafkalog.Brokers { return leaderBrokers{b.c, clientID} }

func (b leaderBrokers) LookUp(ctx context.Context, q leaders.Question) (leaders.Topic, error) {
	return b.c.lookUp(ctx, lastBroker, q)
}

func (b leaderBrokers) KnownLeader(topic string, index int32) (id int32, addr string, ok bool) {
	known := b.c.leaders.get(topic)
	if b.c.LacksLogin() || known.IsInDoubt || len(known.Leaders) == 0 {
		return 0, "", false
	}
	id, ok = b.c.Leader(topic, index)
	if !ok {
		return 0, "", false
	}
	for _, broker := range b.c.Brokers() {
		if broker.ID == id {
			return id, broker.Addr, true
		}
	}
	return 0, "", false
}

func (b leaderBrokers) FindLeader(topic string, index int32) (string, error) {
	return b.c.leaderAddr(topic, index)
}

func (b leaderBrokers) SetStale(topic string) {
	b.c.leaders.change(topic, func(k *leaders.Known) { k.IsInDoubt = true })
}

func (b leaderBrokers) Timeout() time.Duration { return 2 * b.c.cfg.DialTimeout }

func (b leaderBrokers) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return b.c.dialer.Dial(ctx, addr)
}

func (b leaderBrokers) RoundTrip(ctx context.Context, conn net.Conn, req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.c.dialer.roundTripAs(ctx, conn, b.clientID, req)
	if err != nil {
		return nil, dial.Reason(err)
	}
	return resp, nil
}

func (leaderBrokers) IsDialError(err error) bool {
	var failed *dial.Error
	return errors.As(err, &failed)
}

func (leaderBrokers) IsClosed(err error) bool { return dial.Closed(err) }

// Ask sends a request that every broker can answer, such as Metadata, and returns the first response. The brokers
// must know its version, or a newer one. It takes at most Config.DialTimeout. Set another if the last response was of no
// use, so that another broker is asked first.
func (c *Cluster) Ask(req kmsg.Request, another bool) (kmsg.Response, error) {
	return c.AskAs("", req, another)
}

// AskAs is Ask with a client's id, on which some services base their metadata. "" stands for Config.ClientID.
func (c *Cluster) AskAs(clientID string, req kmsg.Request, another bool) (kmsg.Response, error) {
	begin := lastBroker
	if another {
		begin = nextBroker
	}
	return askSoon(c, begin, func(ctx context.Context, l *link) (kmsg.Response, error) {
		resp, err := l.ask(ctx, cmp.Or(clientID, c.cfg.ClientID), req)
		if meta, ok := resp.(*kmsg.MetadataResponse); ok && err == nil && len(meta.Brokers) == 0 {
			err = errNoBrokers
		}
		return resp, err
	})
}
