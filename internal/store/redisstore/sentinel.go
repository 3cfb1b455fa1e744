package redisstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"
)

func needsLogin(err error) bool { return err != nil && strings.HasPrefix(err.Error(), "NOAUTH") }

// isReply reports whether an error has come from the server, and not from the network.
func isReply(err error) bool {
	_, is := errors.AsType[redis.Error](err)
	return is
}

// logInToSentinel logs in with the Sentinels' own login, or else with the store's. The library could do that, too, but it would
// not notice a new password in a file.
func (s *backend) logInToSentinel(ctx context.Context, conn *redis.Conn) error {
	user, password, err := s.credentials(ctx)
	if s.cfg.SentinelPassword != nil {
		user = s.cfg.SentinelUser
		password, err = s.cfg.SentinelPassword()
	}
	if err != nil {
		return err
	}
	err = conn.AuthACL(ctx, cmp.Or(user, "default"), password).Err()
	if isReply(err) { // not wrapped, since the library would unwrap it
		return fmt.Errorf("%v (if the Sentinels have a login of their own, check sentinel_user and sentinel_password in IDEMPOTENCY_STORE)", err)
	}
	return err
}

// isSentinel reports whether a server answers the one question that its clients must be allowed to ask a Sentinel.
func (s *backend) isSentinel(ctx context.Context, conn *redis.Conn) bool {
	err := conn.Process(ctx, redis.NewCmd(ctx, "sentinel", "get-master-addr-by-name", s.cfg.Master))
	return err == nil || errors.Is(err, redis.Nil)
}
