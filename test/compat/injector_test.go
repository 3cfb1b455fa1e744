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
	"regexp"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/process"
)

// This file has the facts that the webhook tells.

var (
	annotation  = regexp.MustCompile(`oncegate\.io/[a-z-]+`)
	declaration = regexp.MustCompile(`prefix \+ "([a-z-]+)"`)
)

func injector(t *testing.T, of tree, f facts) {
	client, server := startInjector(t, of)
	for _, path := range []string{"/livez", "/readyz", "/metrics"} {
		route(t, client, "GET", server, path, " of the injector", f)
	}
	for _, path := range []string{"/pods", "/pods-of-namespace", "/namespaces"} {
		route(t, client, "POST", server, path, " of the injector", f)
	}
	r, err := client.Get(server + "/metrics")
	metrics(body(t, r, err), f)

	review := func(name, value string) (allowed bool, patch string) {
		annotations := map[string]string{"oncegate.io/inject": "true", "oncegate.io/upstream-brokers": "kafka:9092", "oncegate.io/bootstrap-env": "BROKERS"}
		annotations[name] = value
		text, err := json.Marshal(annotations)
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
	for _, name := range annotation.FindAllString(strings.ReplaceAll(plain, "~1", "/"), -1) {
		f.add("annotation: the injector sets %s", name)
	}
	names := facts{"oncegate.io/env.LOG_LEVEL": true}
	for _, revision := range releases {
		declared := declaration.FindAllSubmatch(annotationsSource(t, released(t, revision)), -1)
		if len(declared) == 0 {
			t.Fatalf("%s declares its annotations in another way", revision)
		}
		for _, m := range declared {
			names.add("oncegate.io/%s", m[1])
		}
	}
	for name := range names {
		for _, value := range []string{"true", "false", "app", "first", "debug", "9094", "1Gi", "other:9092"} {
			if allowed, patch := review(name, value); allowed && patch != plain {
				f.add("annotation: %s: %s has an effect", name, value)
			}
		}
	}
}

// annotationsSource returns the file that declares a release's annotations.
func annotationsSource(t *testing.T, of tree) []byte {
	t.Helper()
	const file = "internal/inject/annotations.go"
	if source, err := os.ReadFile(filepath.Join(of.dir, "cmd/oncegate", file)); err == nil {
		return source
	}
	return read(t, of.dir, file)
}

// sidecar is a short form of the template that the chart writes.
const sidecar = `{"container": {"name": "oncegate", "image": "oncegate", "restartPolicy": "Always",
	"env": [{"name": "ADMIN_ADDRESS", "value": ":9191"}, {"name": "LISTEN_ADDRESS", "value": "127.0.0.1:9092"}]}%s}`

// redirect is the part of the template for a chart with the value sidecar.redirect.
const redirect = `, "redirect": {"container": {"image": "oncegate"}, "user": 1337}`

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
	more := ""
	if strings.Contains(string(read(t, of.dir, "charts/oncegate/values.yaml")), " redirect:") {
		more = redirect
	}
	must(t, os.WriteFile(filepath.Join(dir, "sidecar.json"), fmt.Appendf(nil, sidecar, more), 0o600))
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
