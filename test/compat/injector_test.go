package compat

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/process"
)

// This file has the facts that the webhook tells.

// annotations are those of the chart's README, with values in the forms that it shows.
var annotations = []string{
	"inject: false", "upstream-brokers: kafka-1:9092,kafka-2:9092", "env.DEDUP_CACHE_BYTES: 16MiB", "config: a,b", "secret: a,b", "files: a,b",
	"bootstrap-env: true", "bootstrap-env: SPRING_KAFKA_BOOTSTRAP_SERVERS", "bootstrap-containers: app", "redirect-ports: 9092,9094",
	"start-after: first", "wait-for-kafka: false", "cpu-request: 100m", "cpu-limit: 500m", "memory-request: 128Mi", "memory-limit: 1Gi",
}

func injector(t *testing.T, of tree, f facts) {
	client, server := startInjector(t, of)
	r, err := client.Get(server + "/metrics")
	metrics(t, body(t, r, err), f)

	review := func(name, value string) (allowed bool, patch string) {
		all := map[string]string{"oncegate.io/inject": "true", "oncegate.io/upstream-brokers": "kafka:9092", "oncegate.io/bootstrap-env": "BROKERS"}
		all[name] = value
		text, err := json.Marshal(all)
		must(t, err)
		r, err := client.Post(server+"/pods", "application/json", strings.NewReader(fmt.Sprintf(`{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
			"request": {"uid": "1", "namespace": "pay", "object": {"metadata": {"name": "app", "annotations": %s},
			"spec": {"initContainers": [{"name": "first"}], "containers": [{"name": "app"}, {"name": "other"}]}}}}`, text)))
		var answer struct {
			Response struct {
				Allowed bool
				Patch   []byte
			}
		}
		must(t, json.Unmarshal([]byte(body(t, r, err)), &answer))
		return answer.Response.Allowed, string(answer.Response.Patch)
	}
	_, plain := review("other", "")
	if plain == "" {
		t.Fatal("the injector adds no sidecar")
	}
	for _, line := range annotations {
		name, value, _ := strings.Cut("oncegate.io/"+line, ": ")
		// A name that the injector doesn't know changes the pod, too: it gets a warning.
		if allowed, patch := review(name, value); allowed && patch != plain && !strings.Contains(patch, "warnings") {
			f.add("annotation: %s: %s has an effect", name, value)
		} else if of == released(t) {
			t.Errorf("%s has no effect in the release: %s", line, patch)
		}
	}
}

// sidecar is a short form of the template that the chart writes.
const sidecar = `{"container": {"name": "oncegate", "image": "oncegate", "restartPolicy": "Always",
	"startupProbe": {"httpGet": {"path": "/readyz?startup", "port": 9191}},
	"env": [{"name": "ADMIN_ADDRESS", "value": ":9191"}, {"name": "LISTEN_ADDRESS", "value": "127.0.0.1:9092"}]},
	"redirect": {"container": {"image": "oncegate"}, "user": 1337}}`

// startInjector runs the webhook until the test ends.
func startInjector(t *testing.T, of tree) (client *http.Client, url string) {
	t.Helper()
	lender := httptest.NewTLSServer(nil) // of a certificate, and a client that trusts it
	t.Cleanup(lender.Close)
	key, err := x509.MarshalPKCS8PrivateKey(lender.TLS.Certificates[0].PrivateKey)
	must(t, err)
	dir, addr := t.TempDir(), freeAddress(t)
	must(t, os.WriteFile(filepath.Join(dir, "tls.key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "tls.crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: lender.Certificate().Raw}), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "sidecar.json"), []byte(sidecar), 0o600))
	p, err := process.Start(exec.Command(of.binary, "inject", "--listen", addr, "--certificates", dir, "--sidecar", filepath.Join(dir, "sidecar.json")))
	must(t, err)
	t.Cleanup(p.Kill)
	client, url = lender.Client(), "https://"+addr
	await(t, "the injector is ready", func() bool {
		r, err := client.Get(url + "/readyz")
		return err == nil && r.Body.Close() == nil && r.StatusCode == http.StatusOK
	})
	return client, url
}
