package inject

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"go.uber.org/zap"
)

// An API server keeps its connections. An injector that is leaving must end them, or it goes on
// giving pods its old sidecar.
func TestLeavingEndsConnections(t *testing.T) {
	t.Parallel()
	i := &injector{log: zap.NewNop()}
	server := httptest.NewServer(i.handler())
	defer server.Close()
	for _, leaving := range []bool{false, true} {
		i.leaving.Store(leaving)
		r, err := server.Client().Get(server.URL + "/livez")
		if err != nil {
			t.Fatal(err)
		}
		r.Body.Close()
		if r.StatusCode != http.StatusOK || r.Close != leaving {
			t.Errorf("leaving: %v; the answer is %s, and ends the connection: %v", leaving, r.Status, r.Close)
		}
	}
}
