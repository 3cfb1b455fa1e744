package check

import (
	"fmt"

	"github.com/oncegate/oncegate/internal/ports"
)

// Ports adds what is wrong with a range of count ports for the brokers that Kafka has found.
func (r *Report) Ports(count int) {
	if r.Cluster == nil {
		return
	}
	var ids []int32
	for _, b := range r.Cluster.Brokers {
		if b.ID >= 0 {
			ids = append(ids, b.ID)
		}
	}
	given, collisions := ports.Assign(ids, count)
	if len(given) < len(ids) {
		r.Problem(fmt.Sprintf("Kafka has %d brokers, and BROKER_LISTEN_COUNT=%d has too few ports for them", len(ids), count), "raise BROKER_LISTEN_COUNT")
		return
	}
	for _, c := range collisions {
		r.Note(fmt.Sprintf("the ids of brokers %d and %d lead to the same port, so the port of %[2]d changes when %[1]d stops or starts", c.With, c.ID),
			"set BROKER_LISTEN_COUNT to another number, best above the highest id")
	}
}
