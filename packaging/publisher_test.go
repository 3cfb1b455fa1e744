package packaging_test

import (
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncegate/oncegate/test/kit/registry"
)

// publisher is somebody with a clone, a registry with TLS, a login for it, and Helm.
type publisher struct {
	clone, helm string
	host        string
	plainHost   string // the same registry without TLS
	environ     []string
	version     string

	refused atomic.Value // the registry answers 403 to requests whose method and path match this pattern
	written atomic.Int32 // manifests
}

func newPublisher(t *testing.T) *publisher {
	t.Helper()
	p := &publisher{clone: filepath.Join(t.TempDir(), "clone"), plainHost: registry.Start(t)}
	output(t, "../test/snapshot.sh", p.clone)
	tools, err := exec.Command("../test/chart/tools.sh").Output() // builds them once, in minutes
	if err != nil {
		t.Fatal(err)
	}
	p.helm = filepath.Join(strings.TrimSpace(string(tools)), "helm")

	// The registry itself has no rights for single repositories, so this front has them.
	p.refused.Store("^$")
	behind := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: p.plainHost})
	front := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if regexp.MustCompile(p.refused.Load().(string)).MatchString(r.Method + " " + r.URL.Path) {
			http.Error(w, `{"errors": [{"code": "DENIED", "message": "not yours"}]}`, http.StatusForbidden)
			return
		}
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/manifests/") {
			p.written.Add(1)
		}
		behind.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	p.host = front.Listener.Addr().String()

	home := t.TempDir()
	if err := os.WriteFile(filepath.Join(home, "ca.pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	p.environ = append(os.Environ(), "MAKEFLAGS=", "REGISTRY=", "PLATFORMS=",
		"SSL_CERT_DIR="+home+":"+os.Getenv("SSL_CERT_DIR"), "DOCKER_CONFIG="+registry.Login(t, p.host, registry.Password),
		"HELM_CONFIG_HOME="+home, "HELM_CACHE_HOME="+home, "HELM_REGISTRY_CONFIG="+filepath.Join(home, "logins.json"),
		"GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.invalid", "GIT_COMMITTER_NAME=test", "GIT_COMMITTER_EMAIL=test@example.invalid")
	// This commit has no tag, so its version is the chart's.
	p.must(t, `sed -i 's/^version: .*/version: 1.2.3-dev/' charts/oncegate/Chart.yaml && git -c commit.gpgSign=false commit -qam "Begin 1.2.3"`)
	p.version = "1.2.3-dev"
	return p
}

// try runs a script in the clone, and returns all that it prints.
func (p *publisher) try(script string) (string, error) {
	c := exec.Command("bash", "-ec", script)
	c.Dir, c.Env = p.clone, p.environ
	text, err := c.CombinedOutput()
	return string(text), err
}

func (p *publisher) must(t *testing.T, script string) string {
	t.Helper()
	text, err := p.try(script)
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, text)
	}
	return text
}

// replaceCompiler makes a release run this script in place of packages.sh, and fail after it.
func (p *publisher) replaceCompiler(t *testing.T, script string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(p.clone, "packaging/packages.sh"), []byte("#!/usr/bin/env bash\n"+script+"\nexit 1\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	p.must(t, `git -c commit.gpgSign=false commit -qam "Compile nothing"`)
}

// expectFailure runs a script that must fail with this text.
func (p *publisher) expectFailure(t *testing.T, script, want string) {
	t.Helper()
	if text, err := p.try(script); err == nil || !strings.Contains(text, want) {
		t.Errorf("%s does not fail with %q: %v\n%s", script, want, err, text)
	}
}

// expectEarlyFailure is expectFailure for `make publish`, which must not have begun to build.
func (p *publisher) expectEarlyFailure(t *testing.T, script, want string) {
	t.Helper()
	p.must(t, "mkdir -p dist && touch dist/earlier")
	p.expectFailure(t, script, want)
	if _, err := os.Stat(filepath.Join(p.clone, "dist/earlier")); err != nil {
		t.Fatalf("%s has begun to build", script)
	}
}

// render returns the script that renders a `helm install` command, in an empty folder outside the clone.
func (p *publisher) render(t *testing.T, install string) string {
	return "cd " + t.TempDir() + " && " + p.helm + " template " + strings.TrimPrefix(install, "helm install ") + " --kube-version 1.37.2"
}

// everything makes the chart use its image in four places: gateway, injector, sidecar and redirect.
const everything = " --set gateway.enabled=true --set 'gateway.nodeIds={0}' --set sidecar.redirect.enabled=true"

var imageField = regexp.MustCompile(`\bimage"?: ?"?([^"\s]+)`)

// expectImage renders a `helm install` command. Each container must have this image.
func (p *publisher) expectImage(t *testing.T, install, want string) {
	t.Helper()
	var images []string
	for line := range strings.Lines(p.must(t, p.render(t, install+everything))) {
		for _, m := range imageField.FindAllStringSubmatch(line, -1) {
			images = append(images, m[1])
		}
	}
	if got := strings.Join(images, " "); got != strings.TrimSpace(strings.Repeat(want+" ", 4)) {
		t.Errorf("%s has the images %s, and not four times %s", install, got, want)
	}
}

// get asks the registry for a path below /v2/, and returns the answer's body and digest.
func (p *publisher) get(t *testing.T, path string) (body []byte, digest string) {
	t.Helper()
	request, err := http.NewRequest(http.MethodGet, "http://"+p.plainHost+"/v2/"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.SetBasicAuth(registry.User, registry.Password)
	request.Header.Set("Accept", "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json")
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if body, err = io.ReadAll(answer.Body); err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s %v", path, answer.Status, err)
	}
	return body, answer.Header.Get("Docker-Content-Digest")
}

// published returns the name by digest of the image that the registry has for a version.
func (p *publisher) published(t *testing.T, version string) string {
	t.Helper()
	_, digest := p.get(t, "team/oncegate-image/manifests/"+version)
	return p.host + "/team/oncegate-image@" + digest
}

// printedInstall returns the command that `make publish` prints at its end.
func printedInstall(t *testing.T, text string) string {
	t.Helper()
	command := regexp.MustCompile(`helm install .*`).FindString(text)
	if command == "" {
		t.Fatalf("no command is printed:\n%s", text)
	}
	return command
}
