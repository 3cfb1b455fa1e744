// Shop is a Watermill application: shop BOOTSTRAP TOPIC order|pay.
//
// With order, it publishes an order for each line of its input. The line is the message's UUID.
// With pay, it publishes a payment to TOPIC-paid for each order. Every tenth order fails twice. It then
// goes to TOPIC-poison, and a Requeuer brings it back.
package main

import (
	"bufio"
	"context"
	"errors"
	"log"
	"os"
	"strings"

	"github.com/IBM/sarama"
	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill-kafka/v3/pkg/kafka"
	"github.com/ThreeDotsLabs/watermill/components/requeuer"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: shop BOOTSTRAP TOPIC order|pay")
	}
	brokers, topic := os.Args[1:2], os.Args[2]
	publisher, err := kafka.NewPublisher(kafka.PublisherConfig{Brokers: brokers, Marshaler: kafka.DefaultMarshaler{}}, watermill.NopLogger{})
	if err != nil {
		log.Fatal(err)
	}
	if os.Args[3] == "order" {
		err = order(publisher, topic)
	} else {
		err = pay(publisher, brokers, topic)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func order(publisher message.Publisher, topic string) error {
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		if err := publisher.Publish(topic, message.NewMessage(lines.Text(), []byte(`{"item":"coffee"}`))); err != nil {
			return err
		}
	}
	return lines.Err()
}

func pay(publisher message.Publisher, brokers []string, topic string) error {
	logger := watermill.NewStdLogger(false, false)
	config := kafka.DefaultSaramaSubscriberConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	subscriber, err := kafka.NewSubscriber(kafka.SubscriberConfig{Brokers: brokers, Unmarshaler: kafka.DefaultMarshaler{}, OverwriteSaramaConfig: config}, logger)
	if err != nil {
		return err
	}
	router, err := message.NewRouter(message.RouterConfig{}, logger)
	if err != nil {
		return err
	}
	poison, err := middleware.PoisonQueue(publisher, topic+"-poison")
	if err != nil {
		return err
	}
	router.AddHandler("pay", topic, subscriber, topic+"-paid", publisher, charge).AddMiddleware(poison)
	back, err := requeuer.NewRequeuer(requeuer.Config{
		Subscriber: subscriber, SubscribeTopic: topic + "-poison", Publisher: publisher, Router: router,
		GeneratePublishTopic: func(requeuer.GeneratePublishTopicParams) (string, error) { return topic, nil },
	}, logger)
	if err != nil {
		return err
	}
	return back.Run(context.Background())
}

// charge gives each payment a random UUID, so that no rule hides an order that is paid twice.
func charge(order *message.Message) ([]*message.Message, error) {
	if strings.HasSuffix(order.UUID, "0") && order.Metadata.Get(requeuer.RetriesKey) != "2" {
		return nil, errors.New("the bank does not answer")
	}
	return []*message.Message{message.NewMessage(watermill.NewUUID(), []byte(order.UUID))}, nil
}
