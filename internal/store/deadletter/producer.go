package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/IBM/sarama"
	"golang.org/x/sync/semaphore"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Message is a record, and the partition that it goes to.
type Message struct {
	identity.Record
	Partition int32
}

// Size returns an upper bound for the bytes that the message takes in a batch.
func (m *Message) Size() int {
	const perRecord, perHeader = 128, 16
	n := perRecord + len(m.Key) + len(m.Value)
	for _, h := range m.Headers {
		n += perHeader + len(h.Name) + len(h.Value)
	}
	return n
}

// Producer writes to one topic with acks=all. It is safe for concurrent use.
type Producer struct {
	kafka      Kafka
	topic      topicInfo
	idempotent bool
	life       context.Context // the connections are closed when it ends
	end        context.CancelFunc
	inFlight   *semaphore.Weighted // bytes; see maxInFlight

	// sarama refuses a message that is larger than its batches may be, and does not split a batch that the broker
	// refuses. So large messages have a producer of their own, which writes them one by one.
	mu             slowLock
	batched, alone sarama.SyncProducer // nil until they are needed
	clients        []*leaders          // theirs
}

// Producer returns an idempotent producer for a topic that exists. The caller must close it.
func (k Kafka) Producer(ctx context.Context, topic string) (*Producer, error) {
	t, err := k.describe(ctx, topic, false)
	if err != nil {
		return nil, err
	}
	if t.forbidden {
		return nil, fmt.Errorf("the user may not write to the topic %s; give it WRITE", topic)
	}
	return k.producer(ctx, t, true), nil
}

func (k Kafka) producer(ctx context.Context, t topicInfo, idempotent bool) *Producer {
	p := &Producer{kafka: k, topic: t, mu: newSlowLock(), idempotent: idempotent, inFlight: semaphore.NewWeighted(maxInFlight)}
	p.life, p.end = context.WithCancel(ctx)
	return p
}

// Close ends the connections. No Send may be in progress.
func (p *Producer) Close() {
	for _, one := range []sarama.SyncProducer{p.batched, p.alone} {
		if one != nil {
			one.Close()
		}
	}
	p.end()
	for _, client := range p.clients {
		client.Close()
	}
}

// batchBytes returns the limit of a batch before compression.
func (p *Producer) batchBytes() int {
	const largest = 512 << 10
	return min(cmp.Or(p.topic.maxBytes, largest), largest)
}

// maxInFlight keeps each request below 1,000,000 bytes, since some services close the connection after a larger one.
// sarama limits only a partition's batch, and puts all that it has for a broker into one request. So it never gets more.
const maxInFlight = 900_000

// Send writes messages in their order, and returns when Kafka has stored all of them. After an
// error, some may be stored.
func (p *Producer) Send(all []Message) error {
	isLarge := func(m *Message) bool { return m.Size() > p.batchBytes() }
	for len(all) > 0 {
		large, n, size := isLarge(&all[0]), 1, all[0].Size()
		for n < len(all) && isLarge(&all[n]) == large && size+all[n].Size() <= maxInFlight {
			size += all[n].Size()
			n++
		}
		refused, err := p.send(all[:n], large)
		if !large && isMessageError(err) { // the limit may be unknown, and a single message may be the cause
			_, err = p.send(refused, true)
		}
		if err != nil {
			return err
		}
		all = all[n:]
	}
	return nil
}

// isMessageError reports whether an error is caused by a message, so that the broker would accept
// others.
func isMessageError(err error) bool {
	return isTooLarge(err) || errors.Is(err, sarama.ErrInvalidTimestamp) || errors.Is(err, sarama.ErrInvalidRecord)
}

func isTooLarge(err error) bool {
	return errors.Is(err, sarama.ErrMessageSizeTooLarge) || errors.Is(err, sarama.ErrMessageSetSizeTooLarge)
}

// send returns the messages that have failed, and the error of the first.
func (p *Producer) send(all []Message, alone bool) (failed []Message, err error) {
	to, err := p.connect(alone)
	if err != nil {
		return all, err
	}
	converted, size := make([]*sarama.ProducerMessage, len(all)), int64(0)
	for i := range all {
		converted[i] = p.convert(&all[i])
		size += int64(all[i].Size())
	}
	if !alone {
		if err := p.inFlight.Acquire(p.life, size); err != nil {
			return all, err
		}
		defer p.inFlight.Release(size)
	}
	err = to.SendMessages(converted)
	errs, ok := errors.AsType[sarama.ProducerErrors](err)
	if !ok {
		return nil, err
	}
	for _, e := range errs {
		failed = append(failed, *e.Msg.Metadata.(*Message))
	}
	return failed, errs[0].Err
}

// lastTimestamp is in the year 2200. sarama can't write a time before 1970, or much later than
// this.
const lastTimestamp = 7258118400000

func (p *Producer) convert(m *Message) *sarama.ProducerMessage {
	out := &sarama.ProducerMessage{
		Topic:     p.topic.name,
		Partition: m.Partition,
		Key:       sarama.ByteEncoder(m.Key),
		Value:     sarama.ByteEncoder(m.Value),
		Metadata:  m,
	}
	if 0 <= m.Timestamp && m.Timestamp <= lastTimestamp {
		out.Timestamp = time.UnixMilli(m.Timestamp)
	}
	out.Headers = make([]sarama.RecordHeader, len(m.Headers))
	for i, h := range m.Headers {
		out.Headers[i] = sarama.RecordHeader{Key: h.Name, Value: h.Value}
	}
	return out
}

// connect returns one of the two producers.
func (p *Producer) connect(alone bool) (_ sarama.SyncProducer, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	one := &p.batched
	if alone {
		one = &p.alone
	}
	if *one != nil {
		return *one, nil
	}
	client, err := p.newLeaders(p.config(alone))
	if err != nil {
		return nil, err
	}
	p.clients = append(p.clients, client)
	*one, err = sarama.NewSyncProducerFromClient(client)
	return *one, err
}

func (p *Producer) config(alone bool) *sarama.Config {
	cfg := sarama.NewConfig()
	cfg.ClientID = "oncegate-dead-letters"
	cfg.Version = sarama.V2_8_0_0 // see versions.Offered.CheckDeadLetters
	cfg.Net.Proxy.Enable = true
	cfg.Net.Proxy.Dialer = saramaDialer{p}
	cfg.Net.ReadTimeout = 15 * time.Second
	cfg.Net.MaxOpenRequests = 1 // keeps the order
	cfg.Metadata.Full = false
	cfg.Metadata.RefreshFrequency = 0 // see leaders
	cfg.Producer.Partitioner = sarama.NewManualPartitioner
	cfg.Producer.RequiredAcks = sarama.WaitForAll
	cfg.Producer.Idempotent = p.idempotent
	cfg.Producer.Return.Successes = true
	cfg.Producer.Retry.Max = 10
	cfg.Producer.Retry.Backoff = 200 * time.Millisecond
	if alone {
		cfg.Producer.MaxMessageBytes = int(sarama.MaxRequestSize) - 1
		cfg.Producer.Flush.MaxMessages = 1
		cfg.Producer.Compression = sarama.CompressionGZIP // it may have fitted into its topic only compressed
		return cfg
	}
	cfg.Producer.MaxMessageBytes = p.batchBytes()
	cfg.Producer.Compression = sarama.CompressionSnappy
	// Otherwise the first message would go alone, and the others a round trip later.
	cfg.Producer.Flush.Frequency = time.Millisecond
	return cfg
}

// saramaDialer gives sarama connections that have completed TLS and the login. When a SASL session
// expires (KIP-368), the broker closes the connection, and sarama retries on a new one.
type saramaDialer struct{ p *Producer }

func (d saramaDialer) Dial(_, addr string) (net.Conn, error) {
	conn, err := d.p.kafka.Dialer.Dial(d.p.life, addr)
	if err != nil {
		return nil, err
	}
	return boundConn{conn, context.AfterFunc(d.p.life, func() { conn.Close() })}, nil
}

// boundConn is closed when a context ends, because sarama takes no context.
type boundConn struct {
	net.Conn
	unbind func() bool
}

func (c boundConn) Close() error {
	c.unbind()
	return c.Conn.Close()
}
