package config

import (
	"slices"
	"strings"
)

// Environ is an environment in the form of os.Environ. Only main reads that of the process, so tests of commands can run in
// parallel. Of two entries with one name, the later one counts.
type Environ []string

// Lookup returns a variable's value, and whether it is set.
func (e Environ) Lookup(name string) (value string, isSet bool) {
	for _, variable := range slices.Backward(e) {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value, true
		}
	}
	return "", false
}

// Get returns a variable's value, which is empty if it is not set.
func (e Environ) Get(name string) string {
	value, _ := e.Lookup(name)
	return value
}

// With returns a copy with further entries NAME=value.
func (e Environ) With(variables ...string) Environ { return slices.Concat(e, variables) }

// Only returns a copy with the variables whose names are wanted.
func (e Environ) Only(wanted func(name string) bool) Environ {
	return slices.DeleteFunc(slices.Clone(e), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return !wanted(name)
	})
}
