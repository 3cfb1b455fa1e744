package proxy_test

import (
	"strings"
	"testing"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// Long client ids are told apart, and take little memory.
func TestLongClientIDs(t *testing.T) {
	t.Parallel()
	r := NewRig(t)
	const clients = 20
	for i := range clients {
		c := r.Dial(t)
		c.Name = strings.Repeat("x", 32_000) + string(rune('a'+i))
		Expect(t, "stored", c.Produce(ProduceRequest(9, -1, Plain(0, "a", 1)))[0].Code, 0)
	}
	r.Mu.Lock()
	defer r.Mu.Unlock()
	places, bytes := make(map[string]bool), 0
	for s := range r.Sessions {
		who := s.Client()
		places[who.Digest()] = true
		bytes += len(who.Digest()) + len(who.Name())
	}
	Expect(t, "clients", len(places), clients)
	if bytes > clients*300 {
		t.Errorf("%d clients take %d bytes", clients, bytes)
	}
}
