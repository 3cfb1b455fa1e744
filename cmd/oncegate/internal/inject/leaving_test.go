package inject

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/test/kit/wait"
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

// After an upgrade, the Service's second port leads to other replicas. A kept connection would not.
func TestSecondAddressKeepsNoConnection(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	p, err := newPair(time.Now(), time.Hour, []string{"injector.there.svc"})
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{keyCertificate: p.certificate, keyKey: p.key} {
		err := os.WriteFile(filepath.Join(folder, name), content, 0o600)
		if err != nil {
			t.Fatal(err)
		}
	}
	core, logs := observer.New(zap.InfoLevel)
	c := Config{Listen: "127.0.0.1:0", UpgradeListen: "127.0.0.1:0", Sidecar: "testdata/sidecar.json", Certificates: folder, Log: zap.New(core)}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, c) }()
	wait.Until(t, "it serves at both addresses", func() bool {
		return logs.FilterMessage("listening").Len() == 2 && logs.FilterMessage("serving a certificate").Len() == 1
	})

	client := &http.Client{Timeout: wait.Limit, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	defer client.CloseIdleConnections()
	for n, entry := range logs.FilterMessage("listening").All() {
		r, err := client.Get("https://" + entry.ContextMap()["address"].(string) + "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		r.Body.Close()
		if r.StatusCode != http.StatusOK || r.Close != (n == 1) {
			t.Errorf("at address %d, the answer is %s, and ends the connection: %v", n+1, r.Status, r.Close)
		}
	}
	stop()
	err = <-ended
	if err != nil {
		t.Error(err)
	}
}
