package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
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
		return nil, fmt.Errorf("no registry answers at %s: %.500s%s", a.host, err, r.remedy(err)) // a web server sends a whole page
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
	return []remote.Option{remote.WithAuthFromKeychain(logins), remote.WithTransport(r.transport)}
}

// mayPush returns an error unless the registry lets us begin an upload to a repository.
func (r *registry) mayPush(repository string) error {
	to := r.repository(repository)
	login, err := logins.Resolve(to)
	if err != nil {
		return fmt.Errorf("can't read Docker's credentials for %s: %w", r.host, err)
	}
	err = remote.CheckPushPermission(to.Tag("any"), logins, r.transport)
	if err == nil {
		return nil
	}
	switch {
	case login == authn.Anonymous && isRefusal(err):
		return fmt.Errorf("%s wants a login, and Docker's credentials have none for it. %s", r.host, r.howToLogIn())
	case status(err) == http.StatusUnauthorized:
		return fmt.Errorf("%s refuses your login for %s: %w%s", r.host, r.name(repository), err, r.remedy(err))
	default:
		return fmt.Errorf("you can't push to %s: %w\nCheck the path, and your rights there. Some registries want the repositories %s and %s to be created first.%s",
			r.name(repository), err, chartRepository, imageRepository, r.remedy(err))
	}
}

// find returns what a tag names, or nil if there is no such tag.
func (r *registry) find(repository, tag string) (*remote.Descriptor, error) {
	found, err := r.getAsWriter(r.repository(repository).Tag(tag))
	if err != nil && status(err) != http.StatusNotFound {
		return nil, fmt.Errorf("can't see whether %s:%s exists: %w%s", r.name(repository), tag, err, r.remedy(err))
	}
	return found, nil
}

// getAsWriter reads a manifest with a token for pushing. Some registries give a reader no rights in a
// repository that does not exist yet, and then answer "denied" in place of "not found".
func (r *registry) getAsWriter(tag name.Tag) (*remote.Descriptor, error) {
	login, err := logins.Resolve(tag.Repository)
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
