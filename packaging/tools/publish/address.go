package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
)

// Helm takes the repository's name for the chart's, and the tag for its version. So the image needs
// another repository. It is not below the chart's, since some registries allow no deeper paths.
const (
	chartRepository = "oncegate"
	imageRepository = "oncegate-image"
)

// address is where the two repositories lie.
type address struct {
	prefix      string // a host, and perhaps a path
	host        name.Registry
	asksForHTTP bool
}

const example = "as in REGISTRY=registry.example.com/team"

// pathPart is the rule of the OCI distribution specification for a part of a repository's name.
var pathPart = regexp.MustCompile(`^[a-z0-9]+((\.|__?|-+)[a-z0-9]+)*$`)

// parseAddress reads an address as people type it, or copy it from a browser or a helm command.
func parseAddress(typed string) (a address, err error) {
	// Registries know only small letters, also where an account's name has capitals.
	text := strings.ToLower(strings.TrimSpace(typed))
	if text == "" {
		return a, errors.New("REGISTRY is missing. Name a registry and your path in it, " + example)
	}
	if strings.Contains(text, "@") { // it is not repeated, since it may have a password
		return a, errors.New("REGISTRY can't have a login or a digest. Name only a registry and your path in it, " + example)
	}
	wrong := func(why string) error { return fmt.Errorf("REGISTRY=%s %s, %s", typed, why, example) }
	if scheme, rest, ok := strings.Cut(text, "://"); ok {
		if scheme != "oci" && scheme != "docker" && scheme != "https" && scheme != "http" {
			return a, wrong("is not the address of a registry. Omit " + scheme + "://")
		}
		text, a.asksForHTTP = rest, scheme == "http"
	}
	a.prefix = strings.TrimRight(text, "/")
	parts := strings.Split(a.prefix, "/")

	options := []name.Option{name.StrictValidation}
	if a.asksForHTTP {
		options = append(options, name.Insecure)
	}
	host := parts[0]
	if isHub(host) { // the library knows it by one name
		host = name.DefaultRegistry
	}
	a.host, err = name.NewRegistry(host, options...)
	// Kubernetes would look for any other name in a public registry.
	isHost := parts[0] == "localhost" || strings.ContainsAny(parts[0], ".:")
	if err != nil || !isHost || strings.HasPrefix(parts[0], ".") || strings.HasSuffix(parts[0], ":") {
		return a, wrong("must begin with the registry's host")
	}
	for _, part := range parts[1:] {
		if strings.Contains(part, ":") {
			return a, wrong("has a tag. The version comes from the commit, so end with your path")
		}
		if !pathPart.MatchString(part) {
			return a, wrong("has a wrong path. Its parts are letters and digits, with . _ or - between them")
		}
	}
	return a, nil
}

// name returns the full name of a repository, for messages and for the chart.
func (a address) name(repository string) string { return a.prefix + "/" + repository }

func (a address) repository(repository string) name.Repository {
	_, path, _ := strings.Cut(a.name(repository), "/")
	return a.host.Repo(path)
}
