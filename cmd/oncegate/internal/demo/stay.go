package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/telemetry"
	"github.com/oncegate/oncegate/internal/socket/faults"
)

// The ports of `oncegate demo --stay`, as in the docs. If one is taken, another is used.
const (
	oncegatePort = 9092 // Oncegate's default
	brokerPort   = 9093 // Oncegate's port for the one broker
	networkPort  = 9094 // the network in front of the broker
	pagePort     = 9191 // the status page, and the metrics
)

// listenAddress returns a loopback address. With stay, it has this port if the port is free.
func listenAddress(stay bool, port int) string {
	if stay {
		wanted := fmt.Sprintf("127.0.0.1:%d", port)
		if l, err := net.Listen("tcp", wanted); err == nil {
			l.Close()
			return wanted
		}
	}
	return "127.0.0.1:0"
}

// portOfBroker returns a free port for the listener through which clients reach the broker.
func portOfBroker(stay bool) (int, error) {
	l, err := net.Listen("tcp", listenAddress(stay, brokerPort))
	if err != nil {
		return 0, err
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port, nil
}

// ShowPage serves Oncegate's status page and metrics, until stop is called. It returns the
// page's address.
func (d *Demo) ShowPage(version string) (url string, stop func(), err error) {
	listener, err := net.Listen("tcp", listenAddress(d.stay, pagePort))
	if err != nil {
		return "", nil, err
	}
	admin := telemetry.NewServer(d.oncegate.Proxy, d.oncegate.cluster, version)
	admin.ServeLookup(true)
	end := admin.ShowStatus(true)
	closeServer := telemetry.Serve(listener, "ADMIN_ADDRESS", admin, zap.NewNop())
	return fmt.Sprintf("http://%s/", listener.Addr()), func() {
		end()
		closeServer()
	}, nil
}

// liveTopics are what KeepWriting writes to.
var liveTopics = []string{"payments", "orders", "clicks"}

// KeepWriting runs three applications until ctx ends, so that the status page has something to
// show. Each partition keeps its last few megabytes. Acknowledgements get lost between Oncegate
// and the broker. Those for payments also get lost between the client and Oncegate, so the client
// sends again.
func (d *Demo) KeepWriting(ctx context.Context) error {
	plan := &faults.Plan{Seed: 7, Odds: map[faults.Kind]float64{faults.LoseAck: 0.1}}
	broker := d.oncegate.Brokers()[0]
	front, err := faults.Listen("127.0.0.1:0", fmt.Sprintf("127.0.0.1:%d", broker.Port), plan)
	if err != nil {
		return err
	}
	defer front.Close()
	front.Advertise = true
	writing, ctx := errgroup.WithContext(ctx)
	for _, app := range []*application{
		{
			clientID:   "payments",
			topic:      "payments",
			target:     front.Addr(),
			idempotent: true,
			acks:       sarama.WaitForAll,
			pause:      40 * time.Millisecond,
		},
		{clientID: "orders", topic: "orders", target: d.Oncegate(), acks: sarama.WaitForLocal, pause: 60 * time.Millisecond},
		{clientID: "clicks", topic: "clicks", target: d.Oncegate(), acks: sarama.NoResponse, pause: 100 * time.Millisecond},
	} {
		writing.Go(func() error { return app.write(ctx) })
	}
	writing.Go(func() error {
		d.dropOld(ctx)
		return nil
	})
	return writing.Wait()
}

// dropOld removes the oldest records until ctx ends, since the embedded broker keeps all logs
// in memory.
func (d *Demo) dropOld(ctx context.Context) {
	for {
		select {
		case <-time.After(time.Second):
			d.broker.ApplyRetention()
		case <-ctx.Done():
			return
		}
	}
}

// delay makes responses as slow as those from another data centre. Otherwise the status page would
// never show a batch in flight.
func (d *Demo) delay(p faults.Passage) {
	if d.stay && p.Moment == faults.Answered {
		time.Sleep(10 * time.Millisecond)
	}
}

// application writes a message now and then.
type application struct {
	clientID, topic, target string
	idempotent              bool
	acks                    sarama.RequiredAcks
	pause                   time.Duration // on average
}

func (a *application) write(ctx context.Context) error {
	cfg := (&paymentProducer{idempotent: a.idempotent}).config()
	cfg.ClientID, cfg.Producer.RequiredAcks = a.clientID, a.acks
	cfg.Producer.Return.Errors = true
	to, err := sarama.NewSyncProducer([]string{a.target}, cfg)
	if err != nil {
		return err
	}
	defer to.Close()
	for n := 1; ; n++ {
		select {
		case <-time.After(rand.N(2 * a.pause)):
		case <-ctx.Done():
			return nil
		}
		text := fmt.Sprintf("%s %d", a.clientID, n)
		to.SendMessage(&sarama.ProducerMessage{
			Topic: a.topic,
			Key:   sarama.StringEncoder(text),
			Value: sarama.StringEncoder(text),
		})
	}
}
