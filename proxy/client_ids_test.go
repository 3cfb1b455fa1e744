package proxy

import (
	"strings"
	"testing"
)

// Long client ids are told apart, and take little memory.
func TestLongClientIDs(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	const clients = 20
	for i := range clients {
		c := r.dial(t)
		c.name = strings.Repeat("x", 32_000) + string(rune('a'+i))
		expect(t, "stored", c.produce(produceRequest(9, -1, plain(0, "a", 1)))[0].code, 0)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	places, bytes := make(map[string]bool), 0
	for s := range r.sessions {
		who := s.Client()
		places[who.Digest()] = true
		bytes += len(who.Digest()) + len(who.Name())
	}
	expect(t, "clients", len(places), clients)
	if bytes > clients*300 {
		t.Errorf("%d clients take %d bytes", clients, bytes)
	}
}
