package e2e

import (
	"testing"
	"time"
)

// lostAcks breaks a connection for every sixth Produce request, mostly so that the record is
// stored but the answer is lost.
const lostAcks = "seed=1 limit=40 lose-ack=0.1 reset-ack=0.02 cut-after=0.02 cut-before=0.02"

// Acknowledgements are lost between clients and Oncegate, or between Oncegate
// and the brokers.
func TestLostAcks(t *testing.T) {
	t.Parallel()
	for _, client := range clients {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			s := scenario{cluster: newest.Get(t), clients: []string{client}, records: 3000, pace: time.Millisecond}
			near, far := s, s
			near.near, far.far = lostAcks, lostAcks
			near.control(t)
			near.through(t, "near", answeredRetries)
			far.through(t, "far", sentAgain)
		})
	}
}

func answeredRetries(t *testing.T, r *run) {
	if r.near.Count() < 5 {
		r.missed("only %d faults happened between clients and Oncegate", r.near.Count())
	}
	if r.gate.answered(t) == 0 {
		r.missed("Oncegate answered no retry")
	}
}

func sentAgain(t *testing.T, r *run) {
	if r.far.Count() < 5 {
		r.missed("only %d faults happened between Oncegate and the brokers", r.far.Count())
	}
	if r.gate.resent(t) == 0 {
		r.missed("Oncegate sent no request again")
	}
}
