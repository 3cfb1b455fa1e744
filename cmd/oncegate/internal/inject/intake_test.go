package inject

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/test/kit/wait"
)

const goodPod = `{"metadata":{"annotations":{"oncegate.io/inject":"true","oncegate.io/upstream-brokers":"k:1"}},"spec":{"containers":[{"name":"app"}]}}`

// Any pod can send reviews. Large reviews that never end take little memory, and good
// ones are still answered.
func TestUnfinishedReviews(t *testing.T) {
	address, roots := serving(t)
	before := heap()
	const senders = 20
	part := strings.Repeat("x", maxReview-1)
	for n := range senders {
		c, err := tls.Dial("tcp", address, &tls.Config{RootCAs: roots, ServerName: "injector.there.svc"})
		if err != nil {
			t.Fatal(err)
		}
		defer c.NetConn().Close()
		c.SetDeadline(time.Now().Add(10 * time.Second))
		fmt.Fprintf(c, "POST /pods HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", maxReview)
		fmt.Fprint(c, part) // fails if the connection was dropped
		if n%5 != 4 {
			continue
		}
		r, code, err := post(address, "/pods", fmt.Sprintf(reviewOfPod, goodPod), roots)
		if err != nil || code != http.StatusOK || !r.Allowed || len(r.Patch) == 0 {
			t.Fatalf("a good review after %d others: %d %v", n+1, code, err)
		}
	}
	if took := heap() - before; took > 8*maxReview {
		t.Errorf("%d unfinished reviews take %d MiB", senders, took>>20)
	}
}

func TestTooLargeReviews(t *testing.T) {
	address, roots := serving(t)
	for name, c := range map[string]struct {
		object, injectValue string
	}{
		"too long":             {`"` + strings.Repeat("x", maxReview) + `"`, "request body too large"},
		"a million containers": {`{"spec":{"containers":[` + strings.Repeat("{},", 1_000_000) + `{}]}}`, "it has 1000004 values, more than 50000"},
	} {
		body := fmt.Sprintf(reviewOfPod, c.object)
		client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "injector.there.svc"}}}
		r, err := client.Post("https://"+address+"/pods", "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		text := make([]byte, 500)
		n, _ := r.Body.Read(text)
		r.Body.Close()
		if r.StatusCode != http.StatusBadRequest || !strings.Contains(string(text[:n]), c.injectValue) {
			t.Errorf("%s: %d %s", name, r.StatusCode, text[:n])
		}
	}
	large := `{"metadata":{"annotations":{"oncegate.io/inject":"true","oncegate.io/upstream-brokers":"k:1","a":"` + strings.Repeat(`,\",\\`, 400_000) + `"}},"spec":{"containers":[{"name":"app"}]}}`
	if r, code, err := post(address, "/pods", fmt.Sprintf(reviewOfPod, large), roots); err != nil || code != http.StatusOK || !r.Allowed {
		t.Errorf("a long text in a pod: %d %v", code, err)
	}
}

// One connection sends one review at a time.
func TestNoHTTP2(t *testing.T) {
	address, roots := serving(t)
	c, err := tls.Dial("tcp", address, &tls.Config{RootCAs: roots, ServerName: "injector.there.svc", NextProtos: []string{"h2", "http/1.1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if p := c.ConnectionState().NegotiatedProtocol; p != "http/1.1" {
		t.Errorf("the server chose %q, want http/1.1", p)
	}
}

// serving starts an injector with a certificate.
func serving(t *testing.T) (address string, roots *x509.CertPool) {
	t.Helper()
	folder := t.TempDir()
	p, err := newPair(time.Now(), time.Hour, []string{"injector.there.svc"})
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{keyKey: p.key, keyCertificate: p.certificate} {
		if err := os.WriteFile(filepath.Join(folder, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	i := &injector{sidecar: sidecarOf(t, small), log: zap.NewNop(), keeper: fromFolder(folder, zap.NewNop())}
	address, stop := start(t, i)
	t.Cleanup(func() { stop() })
	wait.Until(t, "it has a certificate", func() bool { return i.keeper.serving.Load() != nil })
	roots = x509.NewCertPool()
	roots.AppendCertsFromPEM(p.certificate)
	return address, roots
}

func heap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
