package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/oncegate/oncegate/internal/config"
)

// runProbe asks a running Oncegate for a path, and prints success if the answer is yes. It is for
// pods in a service mesh, where Kubernetes can't reach ADMIN_ADDRESS.
func runProbe(ctx context.Context, path, success string, stdout, stderr io.Writer) int {
	// Other settings are not read: a file that has turned bad since the start must not get a
	// working Oncegate killed.
	cfg, _, err := config.Load([]string{"UPSTREAM_BROKERS=unused:1", "ADMIN_ADDRESS=" + os.Getenv("ADMIN_ADDRESS")})
	if cfg.AdminAddress == "" {
		fmt.Fprintf(stderr, "oncegate: %v\n", err)
		return 2
	}
	status, text, err := askAdmin(ctx, cfg.AdminAddress, path)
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

func askAdmin(ctx context.Context, admin config.Address, path string) (status int, text []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+string(admin)+path, nil)
	if err != nil {
		return 0, nil, err
	}
	// This transport ignores HTTP_PROXY.
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	r, err := client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer r.Body.Close()
	text, err = io.ReadAll(io.LimitReader(r.Body, 4096))
	return r.StatusCode, text, err
}
