package deadletter

import (
	"net"
	"strconv"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// leaders tells a producer of sarama who leads its topic's partitions. sarama's own client would ask one broker at random, and
// wait for it even if it hangs.
type leaders struct {
	sarama.Client // only an idempotent producer connects through it, for its producer id
	p             *Producer

	mu      slowLock
	addrs   map[int32]string          // by partition; "" for none
	brokers map[string]*sarama.Broker // by address
}

func (p *Producer) newLeaders(cfg *sarama.Config) (*leaders, error) {
	client, err := sarama.NewClient(p.kafka.Brokers, cfg)
	return &leaders{Client: client, p: p, mu: newSlowLock(), addrs: p.topic.leaders, brokers: make(map[string]*sarama.Broker)}, err
}

func addrOf(b kmsg.MetadataResponseBroker) string {
	return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
}

// leadersIn returns the address of each partition's leader, from a response about one topic.
func leadersIn(resp *kmsg.MetadataResponse) map[int32]string {
	byID, byPartition := make(map[int32]string), make(map[int32]string)
	for _, b := range resp.Brokers {
		byID[b.NodeID] = addrOf(b)
	}
	for _, p := range resp.Topics[0].Partitions {
		byPartition[p.Partition] = byID[p.Leader]
	}
	return byPartition
}

// RefreshMetadata is called after a failure. So it asks another broker each time, since one may have stale metadata.
func (l *leaders) RefreshMetadata(...string) error {
	resp, err := l.p.kafka.metadata(l.p.life, l.p.topic.name, true, true)
	if err != nil {
		return err
	}
	if code := resp.Topics[0].ErrorCode; code != wire.None {
		return sarama.KError(code)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addrs = leadersIn(resp)
	return nil
}

func (l *leaders) Partitions(string) (all []int32, _ error) {
	for i := range int32(len(l.p.topic.leaders)) {
		all = append(all, i)
	}
	return all, nil
}

// Leader waits a little for an election, as sarama's client does.
func (l *leaders) Leader(_ string, partition int32) (*sarama.Broker, error) {
	retry := l.Config().Metadata.Retry
	for tries := 0; ; tries++ {
		if b := l.known(partition); b != nil {
			_ = b.Open(l.Config()) // it may be open, and the first request gets any other error
			return b, nil
		}
		if tries > 2*retry.Max {
			return nil, sarama.ErrLeaderNotAvailable
		}
		sleep(l.p.life, retry.Backoff)
		if err := l.RefreshMetadata(); err != nil {
			return nil, err
		}
	}
}

// known returns a partition's leader, or nil.
func (l *leaders) known(partition int32) *sarama.Broker {
	l.mu.Lock()
	defer l.mu.Unlock()
	addr := l.addrs[partition]
	if addr != "" && l.brokers[addr] == nil {
		l.brokers[addr] = sarama.NewBroker(addr)
	}
	return l.brokers[addr]
}

func (l *leaders) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range l.brokers {
		_ = b.Close() // it may not be open
	}
	return l.Client.Close()
}
