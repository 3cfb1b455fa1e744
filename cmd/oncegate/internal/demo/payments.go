package demo

import (
	"context"
	"encoding/json"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncegate/oncegate/internal/audit"
	"github.com/oncegate/oncegate/internal/audit/referee"
)

// paymentProducer is one run of a payment producer. It uses sarama as an application would.
type paymentProducer struct {
	target     string // the address it is given
	topic      string
	idempotent bool
	progress   func(acked int)
}

// run sends all payments and records the answers.
func (p *paymentProducer) run(ctx context.Context) (*referee.History, error) {
	client, err := sarama.NewAsyncProducer([]string{p.target}, p.config())
	if err != nil {
		return nil, err
	}
	// All responses have arrived by then. That matters, because a closing producer does not retry.
	defer client.Close()
	h := referee.NewHistory()
	acked, failed := 0, 0
	for sent := 0; acked+failed < payments; {
		var input chan<- *sarama.ProducerMessage
		r := referee.Record{Client: "payment", Seq: int64(sent)}
		if sent < payments {
			input = client.Input()
		}
		select {
		case input <- &sarama.ProducerMessage{Topic: p.topic, Value: sarama.ByteEncoder(r.Value(100)), Metadata: r}:
			sent++
		case m := <-client.Successes():
			r := m.Metadata.(referee.Record)
			h.Ack(referee.Ack{Client: r.Client, Seq: r.Seq, Partition: m.Partition, Offset: m.Offset})
			acked++
			p.progress(acked)
		case e := <-client.Errors():
			r := e.Msg.Metadata.(referee.Record)
			h.Ack(referee.Ack{Client: r.Client, Seq: r.Seq, Offset: -1, Error: e.Err.Error()})
			failed++
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return h, nil
}

// config has the settings of an application, but with shorter pauses between retries.
func (p *paymentProducer) config() *sarama.Config {
	cfg := sarama.NewConfig()
	cfg.ClientID = "payments"
	cfg.Version = sarama.V2_8_0_0
	cfg.Producer.Idempotent = p.idempotent
	cfg.Producer.RequiredAcks = sarama.WaitForAll
	cfg.Producer.Return.Successes = true
	cfg.Producer.Flush.MaxMessages = 5
	cfg.Producer.Retry.Max = 100
	cfg.Producer.Retry.Backoff = 5 * time.Millisecond
	cfg.Metadata.Retry.Max = 100
	cfg.Metadata.Retry.Backoff = 5 * time.Millisecond
	cfg.Net.MaxOpenRequests = 1
	return cfg
}

// count reads the topic and compares it with the answers that the producer got.
func count(ctx context.Context, broker, topic string, h *referee.History) (Count, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker))
	if err != nil {
		return Count{}, err
	}
	defer client.Close()
	log, err := audit.OpenTopic(ctx, client, topic, audit.Selection{})
	if err != nil {
		return Count{}, err
	}
	checker, err := referee.NewChecker(h)
	if err != nil {
		return Count{}, err
	}
	for e, err := range log.Entries(ctx) {
		if err != nil {
			return Count{}, err
		}
		var payment struct{ ID string }
		if json.Unmarshal(e.Value, &payment) == nil { // other values are the payment's name itself
			e.Value = []byte(payment.ID)
		}
		checker.Add(e)
	}
	r := checker.Report()
	return Count{Acked: int(r.Acked), Stored: int(r.Stored), Duplicates: int(r.Duplicated), Lost: int(r.Lost)}, nil
}
