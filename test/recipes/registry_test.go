package recipes

import (
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// startRegistry runs Apicurio Registry, and returns the URL of its Confluent-compatible API.
func startRegistry(t *testing.T) string {
	t.Helper()
	java, err := java21()
	kafka.RequireTools(t, err)
	port := kafka.Ports(t, 2)
	p := start(t, "Apicurio Registry", slices.Concat([]string{java}, smallJVM, []string{
		"-Dquarkus.http.host=127.0.0.1", fmt.Sprint("-Dquarkus.http.port=", port),
		"-Dquarkus.management.host=127.0.0.1", fmt.Sprint("-Dquarkus.management.port=", port+1),
		"-jar", installed(t, "apicurio") + "/quarkus-run.jar",
	})...)
	url := fmt.Sprintf("http://127.0.0.1:%d/apis/ccompat/v7", port)
	client := http.Client{Timeout: patience}
	p.await(t, "it lists its subjects", func() bool {
		r, err := client.Get(url + "/subjects")
		if err != nil {
			return false
		}
		r.Body.Close()
		return r.StatusCode == http.StatusOK
	})
	return url
}

// java21 returns a command for Java 21 or newer.
func java21() (string, error) {
	others, _ := filepath.Glob("/usr/lib/jvm/*/bin/java") // the pattern is valid
	for _, java := range append([]string{"java"}, others...) {
		out, _ := exec.Command(java, "--version").Output() // a Java that fails prints no version
		var name string
		var version int
		if _, err := fmt.Sscanf(string(out), "%s %d", &name, &version); err == nil && version >= 21 {
			return java, nil
		}
	}
	return "", errors.New("the schema registry needs Java 21 or newer, in PATH or in /usr/lib/jvm")
}
