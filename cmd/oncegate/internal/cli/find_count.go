package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/auditing"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/check"
	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/skipped/inbox"
	"github.com/oncegate/oncegate/internal/store/redisstore"
)

// This file lets a purge ask whether a running Oncegate has its rule; see inbox.Rule.CountName.

// countsPath is followed by the name of a count. It responds with 204 if this process keeps that count.
const countsPath = "/counts/"

// serve returns admin, with countsPath.
func (all *conflictWatches) serve(admin http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		name, isForCount := strings.CutPrefix(req.URL.Path, countsPath)
		if _, isKept := all.kept.Load(name); isForCount && isKept {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		admin.ServeHTTP(w, req)
	})
}

// countFinder asks the Oncegate at ADMIN_ADDRESS, and then the shared store.
func countFinder(env config.Environ) auditing.FindCount {
	return func(ctx context.Context, name string) error {
		cfg, _, err := config.Load(env.With("UPSTREAM_BROKERS=unused:1"))
		if err != nil {
			return err
		}
		status, err := check.StatusOf(ctx, string(cfg.AdminAddress), countsPath+name)
		if status == http.StatusNoContent {
			return nil
		}
		atAdmin := fmt.Sprintf("the one at ADMIN_ADDRESS=%s has another, or has not seen the topic for conflicts yet", cfg.AdminAddress)
		if err != nil {
			atAdmin = fmt.Sprintf("none answers at ADMIN_ADDRESS=%s", cfg.AdminAddress)
		}
		if !usesStore(&cfg) {
			return errors.New(atAdmin + ", and IDEMPOTENCY_STORE names no shared store")
		}
		var entry string
		shared, err := storeConfig(&cfg, zap.NewNop())
		if err == nil {
			entry, err = redisstore.ProbeOpenConflicts(ctx, shared, name)
		}
		switch {
		case err != nil:
			return fmt.Errorf("%s, and IDEMPOTENCY_STORE can't be used: %w", atAdmin, err)
		case !inbox.IsKeptUp(entry):
			return errors.New(atAdmin + ", and IDEMPOTENCY_STORE shows none")
		}
		return nil
	}
}
