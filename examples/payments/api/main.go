// Command api is a payments API without a table of ids. It asks Oncegate whether a payment is new, a repeat or a conflict.
// Oncegate needs the rule "payments json:payment_id enforce".
package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"net/http"
	"net/url"
	"time"

	"github.com/IBM/sarama"
)

var (
	listen   = flag.String("listen", "127.0.0.1:8080", "the address of this API")
	oncegate = flag.String("oncegate", "127.0.0.1:9092", "Oncegate's LISTEN_ADDRESS")
	admin    = flag.String("admin", "127.0.0.1:9191", "Oncegate's ADMIN_ADDRESS")
	topic    = flag.String("topic", "payments", "the topic for the payments")
)

// requestHeader has a random value for each request. It shows which of two equal requests has stored the payment.
const requestHeader = "request-id"

type payment struct {
	ID      string `json:"payment_id"`
	Account string `json:"account"`
	Amount  int64  `json:"amount"`
}

// answer is Oncegate's. The caller of this API gets it, too.
type answer struct {
	Result    string `json:"result"`
	MustSend  bool   `json:"must_send"`
	Partition *int32 `json:"partition,omitempty"`
	Offset    *int64 `json:"offset,omitempty"`
	Own       bool   `json:"own"`
}

func main() {
	flag.Parse()
	config := sarama.NewConfig()
	config.Producer.Return.Successes, config.Producer.RequiredAcks = true, sarama.WaitForAll
	producer, err := sarama.NewSyncProducer([]string{*oncegate}, config)
	if err != nil {
		log.Fatal(err)
	}
	http.HandleFunc("POST /payments", func(w http.ResponseWriter, r *http.Request) {
		var p payment
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&p); err != nil || p.ID == "" {
			http.Error(w, "send JSON with payment_id, account and amount", http.StatusBadRequest)
			return
		}
		status, known, err := pay(r.Context(), producer, p)
		if err != nil {
			log.Print(err)
			http.Error(w, "the outcome is not known; send the same payment again", http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		json.NewEncoder(w).Encode(known)
	})
	server := http.Server{Addr: *listen, ReadTimeout: 10 * time.Second}
	log.Fatal(server.ListenAndServe())
}

// pay returns 201 if this request has stored the payment, 200 for a repeat, and 409 if another payment has its id.
func pay(ctx context.Context, producer sarama.SyncProducer, p payment) (status int, known answer, err error) {
	value, err := json.Marshal(p)
	if err != nil {
		return 0, known, err
	}
	requestID := rand.Text()
	query := url.Values{"topic": {*topic}, "key": {p.Account}, "header": {requestHeader + ":" + requestID}}
	// Ask first, to answer a repeat or a conflict at once. Without an answer, it is always safe to send.
	known, err = ask(ctx, query, value)
	// A conflict need not be sent, since this API refuses it.
	if err != nil || known.MustSend && known.Result != "conflict" {
		message := &sarama.ProducerMessage{Topic: *topic, Key: sarama.StringEncoder(p.Account), Value: sarama.ByteEncoder(value)}
		message.Headers = []sarama.RecordHeader{{Key: []byte(requestHeader), Value: []byte(requestID)}}
		if _, _, err := producer.SendMessage(message); err != nil {
			return 0, known, err
		}
		// Ask again: another caller may have been faster, and the acknowledgement does not say so.
		query.Set("own", requestHeader)
		if known, err = ask(ctx, query, value); err != nil {
			return 0, known, err
		}
	}
	switch {
	case known.Result == "conflict":
		return http.StatusConflict, known, nil
	case known.Result != "stored":
		return 0, known, fmt.Errorf("after the acknowledgement, the payment is %s", known.Result)
	case known.Own:
		return http.StatusCreated, known, nil
	}
	return http.StatusOK, known, nil
}

func ask(ctx context.Context, query url.Values, value []byte) (a answer, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+*admin+"/api/message?"+query.Encode(), bytes.NewReader(value))
	if err != nil {
		return a, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return a, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return a, fmt.Errorf("the lookup has answered %s", response.Status)
	}
	err = json.NewDecoder(response.Body).Decode(&a)
	return a, err
}
