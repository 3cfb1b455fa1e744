package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/oncegate/oncegate/internal/config"
)

// runProbe requests a path from a running Oncegate, and prints success if the status is 200. It is
// for pods in a service mesh, where Kubernetes can't reach ADMIN_ADDRESS.
func runProbe(ctx context.Context, env config.Environ, path, success string, stdout, stderr io.Writer) int {
	// The other settings are not read. If a file has become invalid since the start, Kubernetes must
	// not kill a working Oncegate for that.
	cfg, _, err := config.Load([]string{"UPSTREAM_BROKERS=unused:1", "ADMIN_ADDRESS=" + env.Get("ADMIN_ADDRESS")})
	if cfg.AdminAddress == "" {
		fmt.Fprintf(stderr, "oncegate: %v\n", err)
		return 2
	}
	status, text, err := getAdmin(ctx, cfg.AdminAddress, path)
	if err != nil {
		fmt.Fprintf(stderr, "oncegate: no answer from ADMIN_ADDRESS=%s: %v; is Oncegate running, with the same ADMIN_ADDRESS?\n", cfg.AdminAddress, err)
		return 1
	}
	if status != http.StatusOK {
		fmt.Fprintf(stderr, "oncegate: %s says %d: %s\n", path, status, bytes.TrimSpace(text))
		return 1
	}
	fmt.Fprintln(stdout, success)
	return 0
}

func getAdmin(ctx context.Context, admin config.Address, path string) (status int, text []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+string(admin)+path, nil)
	if err != nil {
		return 0, nil, err
	}
	// This transport ignores HTTP_PROXY.
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	text, err = io.ReadAll(io.LimitReader(resp.Body, 4096))
	return resp.StatusCode, text, err
}
