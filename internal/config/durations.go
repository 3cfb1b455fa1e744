package config

import (
	"time"

	"github.com/oncegate/oncegate/internal/config/input"
)

const day = input.Day

// ParseDuration parses a duration in the format of the settings. Its error says what to write.
func ParseDuration(text string) (time.Duration, error) { return input.Duration(text) }

// FormatDuration formats a positive duration as people write it: 7d, 1d12h, 10m.
func FormatDuration(d time.Duration) string { return input.FormatDuration(d) }
