package telemetry

import (
	"net/http"
	"testing"
)

// A broker is added, and no port is left for it. That hits all replicas at once, and they can still
// serve the other brokers.
func TestReadyWithABrokerWithoutPort(t *testing.T) {
	r := newRig(t)
	says := func(want string) {
		t.Helper()
		r.eventually("/readyz says "+want, func() bool { code, body := r.get("/readyz"); return code == http.StatusOK && body == want })
	}
	says("ready")
	if _, _, err := r.broker.AddNode(5, 0); err != nil {
		t.Fatal(err)
	}
	says("ready, but there are brokers without a listener: [5]; the log says why")
	if err := r.broker.RemoveNode(5); err != nil {
		t.Fatal(err)
	}
	says("ready")
}
