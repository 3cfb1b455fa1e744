package tracing

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/oncegate/oncegate/internal/config"
)

// This file has the checks that the Go SDK leaves to its caller. Without them, it would send to localhost if the endpoint is
// missing or malformed, speak HTTP to a port for gRPC, and silently leave out a login in the URL.

// wantsSpans reports whether env names an endpoint, and does not switch traces off.
func wantsSpans(env config.Environ) bool {
	_, endpoint := exporterVariable(env, "ENDPOINT")
	isDisabled := strings.EqualFold(strings.TrimSpace(env.Get("OTEL_SDK_DISABLED")), "true")
	return endpoint != "" && !isDisabled && !slices.Contains(exporters(env), "none")
}

// checkVariables returns an error if Oncegate can't send spans in the way that env asks for. The error quotes no value.
func checkVariables(env config.Environ) error {
	if all := exporters(env); len(all) > 0 && !slices.Contains(all, "otlp") {
		return errors.New("OTEL_TRACES_EXPORTER lacks otlp, which is the only exporter that Oncegate has")
	}
	name, protocol := exporterVariable(env, "PROTOCOL")
	if protocol != "" && protocol != "http/protobuf" && protocol != "http/json" {
		return fmt.Errorf("%s must be http/protobuf or http/json, usually with the port 4318, since gRPC is not supported", name)
	}
	name, endpoint := exporterVariable(env, "ENDPOINT")
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return fmt.Errorf("%s must be a URL such as http://collector:4318", name)
	}
	if u.User != nil || u.RawQuery != "" {
		return fmt.Errorf("%s has a login or a query, but secrets belong in OTEL_EXPORTER_OTLP_HEADERS", name)
	}
	return nil
}

// exporters returns the names in OTEL_TRACES_EXPORTER, in lower case.
func exporters(env config.Environ) []string {
	return strings.Fields(strings.ReplaceAll(strings.ToLower(env.Get("OTEL_TRACES_EXPORTER")), ",", " "))
}

// exporterVariable returns the variable that sets an option of the exporter. The one for traces overrides the general one.
func exporterVariable(env config.Environ, option string) (name, value string) {
	name = "OTEL_EXPORTER_OTLP_TRACES_" + option
	if strings.TrimSpace(env.Get(name)) == "" {
		name = "OTEL_EXPORTER_OTLP_" + option
	}
	return name, strings.TrimSpace(env.Get(name))
}
