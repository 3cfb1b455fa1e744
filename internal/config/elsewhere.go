package config

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
)

// FaultsElsewhere returns the faults that will certainly stop an Oncegate in another pod. given
// holds its variables by name. If complete is false, that Oncegate may have more variables.
// FaultsElsewhere opens none of the files that they name.
func FaultsElsewhere(given map[string]string, complete bool) Faults {
	// Kubernetes replaces $(VARIABLE), so such a value may stand for anything.
	values := maps.Clone(given)
	maps.DeleteFunc(values, func(_, value string) bool { return strings.Contains(value, "$(") })
	faults, _ := RuleFaults(values)
	if len(faults) > 0 || !complete || len(values) < len(given) {
		return faults
	}
	values = parse(values).values
	environ := []string{inPodVar + "=elsewhere", "AWS_REGION=elsewhere"} // EKS adds the region
	for name := range values {
		switch {
		case !isSetting(name):
		case strings.HasSuffix(name, "PROPERTIES_FILE"):
			return nil // it has further settings
		case find(name).isPath():
			environ = append(environ, name+"="+os.DevNull)
		default:
			environ = append(environ, name+"="+given[name])
		}
	}
	// One file may hold both a certificate and its key.
	var added []string
	for _, prefix := range tlsPrefixes {
		cert, key := prefix+"_CERT_FILE", prefix+"_KEY_FILE"
		switch {
		case values[cert] != "" && values[key] == "":
			added = append(added, key)
		case values[cert] == "" && values[key] != "":
			added = append(added, cert)
		}
	}
	for _, name := range added {
		environ = append(environ, name+"="+os.DevNull)
	}
	_, _, err := Load(environ)
	faults, _ = errors.AsType[Faults](err)
	for _, name := range added {
		faults = slices.DeleteFunc(faults, func(fault string) bool { return strings.HasPrefix(fault, name+" is set") })
	}
	return faults
}
