// Command oncegate adds idempotence in front of an existing Kafka cluster.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/cli"
)

// The linker sets these in releases (packaging/release.sh) and images.
var version, commit string

func main() {
	cli.SetBuild(version, commit)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := cli.Run(ctx, os.Environ(), os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}
