package main

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"

	"github.com/docker/cli/cli/config"
	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
)

// hubNames are the names of Docker Hub. Docker and Helm keep a login for the first one under
// authn.DefaultAuthKey, and may keep one for the others under the name as it was typed.
var hubNames = []string{"docker.io", name.DefaultRegistry, "registry-1.docker.io"}

func isHub(host string) bool { return slices.Contains(hubNames, host) }

// logins are Docker's credentials.
var logins = authn.NewMultiKeychain(authn.DefaultKeychain, hubLogins{})

// hubLogins finds a login under one of hubNames. For Docker Hub, the library looks only under authn.DefaultAuthKey.
type hubLogins struct{}

func (hubLogins) Resolve(target authn.Resource) (authn.Authenticator, error) {
	if !isHub(target.RegistryStr()) {
		return authn.Anonymous, nil
	}
	file, err := config.Load(os.Getenv("DOCKER_CONFIG"))
	if err != nil {
		return nil, err
	}
	for _, host := range hubNames {
		found, err := file.GetCredentialsStore(host).Get(host)
		if err != nil {
			return nil, err
		}
		login := authn.AuthConfig{Username: found.Username, Password: found.Password, IdentityToken: found.IdentityToken, RegistryToken: found.RegistryToken}
		if login != (authn.AuthConfig{}) {
			return authn.FromConfig(login), nil
		}
	}
	return authn.Anonymous, nil
}

// isRefusal reports whether a registry has refused a login or a right. Registries use both codes for both.
func isRefusal(err error) bool {
	return status(err) == http.StatusUnauthorized || status(err) == http.StatusForbidden
}

// remedy returns further lines for an error that the user can mend on this machine, or "".
// A login can also expire during the build, so any request may need them.
func (r *registry) remedy(err error) string {
	switch {
	case isRefusal(err):
		return "\nYour login may be wrong or expired, or lack the right to push there. " + r.howToLogIn()
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "\nFor a private CA, set SSL_CERT_DIR to a folder with its certificate."
	}
	return ""
}

func (r *registry) howToLogIn() string {
	host := r.host.Name()
	if isHub(host) {
		host = hubNames[0]
	}
	flags := "--registry-config ~/.docker/config.json"
	if os.Getenv("DOCKER_CONFIG") != "" {
		flags = `--registry-config "$DOCKER_CONFIG/config.json"`
	}
	if r.plainHTTP {
		flags += " --plain-http"
	}
	return fmt.Sprintf("Log in with one of these commands:\n  docker login %[1]s\n  helm registry login %[1]s %s", host, flags)
}
