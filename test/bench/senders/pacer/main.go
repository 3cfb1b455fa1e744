// Command pacer sends records with sarama's default settings; the contract is in pacer.go.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

type target struct {
	producer sarama.SyncProducer
	topic    string
}

func main() {
	var targets []target
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		command, rest, _ := strings.Cut(in.Text(), " ")
		if command == "send" {
			var first, count, rate, patience int
			_, err := fmt.Sscan(rest, &first, &count, &rate, &patience)
			exitOn(err)
			send(targets, first, count, rate, time.Duration(patience)*time.Second)
			continue
		}
		for _, t := range targets {
			exitOn(t.producer.Close())
		}
		words := strings.Fields(rest)
		targets = open(words[0], words[1:])
		fmt.Println("open")
	}
}

func open(codec string, names []string) (targets []target) {
	for _, name := range names {
		bootstrap, topic, _ := strings.Cut(name, "/")
		config := sarama.NewConfig()
		config.Producer.Return.Successes = true // a SyncProducer can't work without it
		exitOn(config.Producer.Compression.UnmarshalText([]byte(codec)))
		producer, err := sarama.NewSyncProducer([]string{bootstrap}, config)
		exitOn(err)
		targets = append(targets, target{producer, topic})
	}
	return targets
}

func send(targets []target, first, count, rate int, patience time.Duration) {
	var mu sync.Mutex
	waits := make([][]float64, len(targets))
	for t := range waits {
		waits[t] = make([]float64, count)
	}
	var unanswered sync.WaitGroup
	start := time.Now()
	for i := range count {
		if rate > 0 {
			time.Sleep(time.Duration(i)*time.Second/time.Duration(rate) - time.Since(start))
		}
		for turn := range targets {
			t := (i + turn) % len(targets)
			sent := time.Now()
			unanswered.Go(func() {
				if _, _, err := targets[t].producer.SendMessage(message(targets[t].topic, first+i)); err != nil {
					log.Print(err)
					return
				}
				mu.Lock()
				defer mu.Unlock()
				waits[t][i] = time.Since(sent).Seconds() * 1e3
			})
		}
	}
	answered := make(chan struct{})
	go func() {
		unanswered.Wait()
		close(answered)
	}()
	select {
	case <-answered:
	case <-time.After(patience):
	}
	mu.Lock()
	defer mu.Unlock()
	exitOn(json.NewEncoder(os.Stdout).Encode(waits))
}

func message(topic string, id int) *sarama.ProducerMessage {
	return &sarama.ProducerMessage{
		Topic:   topic,
		Key:     sarama.StringEncoder(fmt.Sprint("k", id%10000)),
		Value:   sarama.StringEncoder(fmt.Sprintf("%-100d", id)),
		Headers: []sarama.RecordHeader{{Key: []byte("id"), Value: []byte(strconv.Itoa(id))}},
	}
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
