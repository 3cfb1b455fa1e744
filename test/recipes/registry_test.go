package recipes

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
)

// startRegistry runs Apicurio Registry, and returns the URL of its Confluent-compatible API.
func startRegistry(t *testing.T) string {
	t.Helper()
	kafka.RequireTools(t, kafka.Tool("java"))
	port := kafka.Ports(t, 2)
	p := start(t, "Apicurio Registry", slices.Concat([]string{"java"}, smallJVM, []string{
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
