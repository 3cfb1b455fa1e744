// Package settings lists Oncegate's settings, for tests of the texts that name them.
package settings

import (
	"reflect"
	"slices"

	"github.com/oncegate/oncegate/internal/config"
)

// Names returns the environment variables of all settings.
func Names() (all []string) {
	for field := range reflect.TypeFor[config.Config]().Fields() {
		if field.IsExported() {
			all = append(all, field.Tag.Get("env"))
		}
	}
	return all
}

// Has reports whether there is a setting with this name.
func Has(name string) bool { return slices.Contains(Names(), name) }
