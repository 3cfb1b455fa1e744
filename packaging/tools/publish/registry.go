package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// registry is a registry that has answered.
type registry struct {
	address
	transport http.RoundTripper
	plainHTTP bool
}

func connect(a address) (*registry, error) {
	base := remote.DefaultTransport.(*http.Transport).Clone()
	base.ResponseHeaderTimeout = 2 * time.Minute
	r := &registry{address: a, transport: base}
	if !a.asksForHTTP {
		r.transport = onlyTLS{base}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	answer, err := transport.Ping(ctx, a.host, r.transport)
	if err != nil {
		return nil, fmt.Errorf("no registry answers at %s: %.500s", a.host, err) // a web server sends a whole page
	}
	r.plainHTTP = answer.Insecure
	return r, nil
}

// onlyTLS refuses plain HTTP to other machines. The library would fall back to it for each private
// IP address, and send the password that way.
type onlyTLS struct{ http.RoundTripper }

func (t onlyTLS) RoundTrip(request *http.Request) (*http.Response, error) {
	host := request.URL.Hostname()
	if request.URL.Scheme == "http" && host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return nil, errors.New("for a registry without TLS, begin REGISTRY with http://")
	}
	return t.RoundTripper.RoundTrip(request)
}

func (r *registry) options() []remote.Option {
	return []remote.Option{remote.WithAuthFromKeychain(authn.DefaultKeychain), remote.WithTransport(r.transport)}
}

// mayPush returns an error unless the registry lets us begin an upload to a repository.
func (r *registry) mayPush(repository string) error {
	to := r.repository(repository)
	login, err := authn.DefaultKeychain.Resolve(to)
	if err != nil {
		return fmt.Errorf("can't read Docker's credentials for %s: %w", r.host, err)
	}
	err = remote.CheckPushPermission(to.Tag("any"), authn.DefaultKeychain, r.transport)
	if err == nil {
		return nil
	}
	howToLogIn := r.howToLogIn()
	switch code := status(err); {
	case login == authn.Anonymous && (code == http.StatusUnauthorized || code == http.StatusForbidden):
		return fmt.Errorf("%s wants a login, and Docker's credentials have none for it. %s", r.host, howToLogIn)
	case code == http.StatusUnauthorized: // some registries say this for a missing right, too
		return fmt.Errorf("%s refuses your login for %s: %w\nIt may be wrong or expired, or lack the right to push there. %s", r.host, r.name(repository), err, howToLogIn)
	default:
		return fmt.Errorf("you can't push to %s: %w\nCheck the path, and your rights there. Some registries want the repositories %s and %s to be created first",
			r.name(repository), err, chartRepository, imageRepository)
	}
}

func (r *registry) howToLogIn() string {
	flags := "--registry-config ~/.docker/config.json"
	if os.Getenv("DOCKER_CONFIG") != "" {
		flags = `--registry-config "$DOCKER_CONFIG/config.json"`
	}
	if r.plainHTTP {
		flags += " --plain-http"
	}
	return fmt.Sprintf("Log in with one of these commands:\n  docker login %[1]s\n  helm registry login %[1]s %s", r.host, flags)
}

// find returns what a tag names, or nil if there is no such tag.
func (r *registry) find(repository, tag string) (*remote.Descriptor, error) {
	found, err := r.getAsWriter(r.repository(repository).Tag(tag))
	if err != nil && status(err) != http.StatusNotFound {
		return nil, fmt.Errorf("can't see whether %s:%s exists: %w", r.name(repository), tag, err)
	}
	return found, nil
}

// getAsWriter reads a manifest with a token for pushing. Some registries give a reader no rights in a
// repository that does not exist yet, and then answer "denied" in place of "not found".
func (r *registry) getAsWriter(tag name.Tag) (*remote.Descriptor, error) {
	login, err := authn.DefaultKeychain.Resolve(tag.Repository)
	if err != nil {
		return nil, err
	}
	loggedIn, err := transport.NewWithContext(context.Background(), r.host, login, transport.NewRetry(r.transport), []string{tag.Scope(transport.PushScope)})
	if err != nil {
		return nil, err
	}
	return remote.Get(tag, remote.WithTransport(loggedIn))
}

// status returns the HTTP status of a registry's error, or 0.
func status(err error) int {
	if answer, ok := errors.AsType[*transport.Error](err); ok {
		return answer.StatusCode
	}
	return 0
}
