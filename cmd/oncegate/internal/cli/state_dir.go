package cli

import (
	"errors"
	"fmt"
	"os"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/store/journal"
)

// makeDefaultStateDir creates STATE_DIR if the user has not named it, and makes sure that no other Oncegate uses it. If that fails,
// Oncegate does without, unless a rule is enforced.
func makeDefaultStateDir(cfg *config.Config, log *zap.Logger) error {
	if !cfg.HasDefaultStateDir() {
		return nil
	}
	err := os.MkdirAll(cfg.StateDir, 0o700)
	if err == nil {
		err = os.Chmod(cfg.StateDir, 0o700) // it may have existed
	}
	if err == nil {
		err = probeIDs(cfg)
	}
	switch {
	case err == nil:
	case cfg.IdempotencyKeys.Enforces():
		return config.NeedsStateDir(err)
	default:
		log.Info("the default for STATE_DIR can't be used, so no rule can be enforced", zap.Error(err))
		cfg.StateDir = ""
	}
	return nil
}

// probeIDs returns an error if STATE_DIR can't take the journal of ids. A full disk is none, since Oncegate starts on one.
func probeIDs(cfg *config.Config) error {
	err := journal.ProbeIDs(idConfig(cfg, zap.NewNop()).Journal)
	if err == nil || journal.IsDiskFull(err) {
		return nil
	}
	return fmt.Errorf("%s: %w", cfg.StateDir, err)
}

// tryStateDir returns an error if no file can be created in dir. It creates dir if needed. A full disk is no error, since
// Oncegate starts on one.
func tryStateDir(dir string) error {
	if dir == "" {
		return nil
	}
	if err := createIn(dir); err != nil && !journal.IsDiskFull(err) {
		return fmt.Errorf("STATE_DIR can't be used: %w", err)
	}
	return nil
}

// createIn creates a file in dir, and removes it.
func createIn(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, "try-")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}
