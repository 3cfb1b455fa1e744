// Package login handles a client's SASL login, and decides which requests it may send. There are
// three ways to log in:
//
//   - If LISTEN_SASL_FILE is set, the client logs in to Oncegate (local.go).
//   - Else, if Oncegate itself logs in to the brokers, the client's login is refused.
//   - Else it is passed on, and the client logs in to the broker (passthrough.go).
package login

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config/credentials"
	"github.com/oncegate/oncegate/internal/kafka/frame"
	"github.com/oncegate/oncegate/internal/kafka/wire"
	"github.com/oncegate/oncegate/proxy/report/notices"
	"github.com/oncegate/oncegate/upstream"
)

// Config is what all connections share. The settings are those of proxy.Config.
type Config struct {
	Credentials   *credentials.File
	AdminRequests []int16
	Dialer        *upstream.Dialer
	Cluster       *upstream.Cluster
	Jitter        func(time.Duration) time.Duration

	unexpected notices.Sometimes // see refuseUnexpected
}

// Client is the connection that logs in.
type Client interface {
	Log() *zap.Logger
	// SetUser records which user the client is.
	SetUser(user string)
	// LogsInItself records that the client logs in to the broker.
	LogsInItself()
	Kill()
}

// Login follows the login of one connection. Only the goroutine that reads the requests uses it.
type Login struct {
	cfg    *Config
	ctx    context.Context
	client Client
	host   string

	local  *local       // nil if the client need not log in to Oncegate, or has done so
	tokens *wire.Tokens // set after a SaslHandshake of version 0

	mechanism  string // of a login that is passed on
	identified bool   // see identify
}

// loginTimeout is how long a client may take to log in.
const loginTimeout = 30 * time.Second

// Init prepares l for a connection from host. ctx ends with the connection. The caller must call End.
func (l *Login) Init(ctx context.Context, cfg *Config, client Client, host string) {
	*l = Login{cfg: cfg, ctx: ctx, client: client, host: host}
	if cfg.Credentials != nil {
		l.local = &local{users: cfg.Credentials.Users(), limit: time.AfterFunc(loginTimeout, client.Kill)}
	}
}

// End stops the timer of a login that has succeeded or failed.
func (l *Login) End() {
	if l.local != nil {
		l.local.limit.Stop()
	}
}

// ErrRefused ends the connection of a client whose login has failed. The log says why.
var ErrRefused = errors.New("the client could not log in")

// Handle decides whether a request is forwarded to the broker. If it is not, the caller sends resp to
// the client, unless resp is nil. After an error, the caller must close the connection.
func (l *Login) Handle(h *wire.RequestHeader, request []byte) (forward bool, resp kmsg.Response, err error) {
	switch {
	case l.local != nil && h.Key != int16(kmsg.ApiVersions):
		resp, err = l.logIn(h, request)
	case !l.cfg.allows(h.Key):
		resp, err = l.forbid(h, request)
	case !isSASL(h.Key):
		forward = true
	case l.cfg.Credentials != nil || l.cfg.Dialer.Authenticates():
		resp = l.refuseUnexpected(h)
	default:
		err = l.passOn(h, request)
		forward = err == nil
	}
	return forward, resp, err
}

// maxFrameBeforeLogin is the size of the largest frame that a client may send before it has
// logged in, in bytes. PLAIN and SCRAM need a few hundred.
const maxFrameBeforeLogin = frame.MinChunk

// CheckSize refuses a frame that is too large for the current state of the login.
func (l *Login) CheckSize(size int, token bool) error {
	switch {
	case l.local != nil && size > maxFrameBeforeLogin:
		return &frame.Error{Reason: fmt.Sprintf("a frame of %d bytes came before authentication: LISTEN_SASL_FILE is set, so clients need security.protocol=SASL_PLAINTEXT or SASL_SSL", size)}
	case token && size > maxTokenSize:
		return &frame.Error{Reason: fmt.Sprintf("a SASL token of %d bytes is larger than %d", size, maxTokenSize)}
	}
	return nil
}
