package sasl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-msk-iam-sasl-signer-go/signer"

	"github.com/oncegate/oncegate/internal/config/oauth"
	"github.com/oncegate/oncegate/internal/config/secrets"
)

// TokenSource fetches a token for OAUTHBEARER. If expires is zero, the time is not known.
type TokenSource func(ctx context.Context) (token string, expires time.Time, err error)

// TokenFromFile reads a token from a file that something else keeps up to date, for example a
// projected service account token of Kubernetes.
func TokenFromFile(path string) TokenSource {
	read := SecretFile(path)
	return func(context.Context) (string, time.Time, error) {
		token, err := read()
		if err != nil {
			return "", time.Time{}, err
		}
		token = strings.TrimSpace(token)
		// The token counts as expired at once, so that the file is read each time.
		return token, time.Now(), nil
	}
}

// TokenFromCommand runs a command that prints a token. The command's words are separated by
// spaces. It is not run by a shell.
func TokenFromCommand(command string) TokenSource {
	words := strings.Fields(command)
	return func(ctx context.Context) (string, time.Time, error) {
		if len(words) == 0 {
			return "", time.Time{}, errors.New("the token command is empty")
		}
		var stdout, stderr bytes.Buffer
		cmd := exec.CommandContext(ctx, words[0], words[1:]...)
		cmd.Stdout, cmd.Stderr = &stdout, &stderr
		// If a child of the command keeps the output open, don't wait for it.
		cmd.WaitDelay = time.Second
		err := cmd.Run()
		token := strings.TrimSpace(stdout.String())
		switch {
		case ctx.Err() != nil:
			return "", time.Time{}, fmt.Errorf("the token command %s did not end in time", words[0])
		case err != nil:
			said, _, _ := strings.Cut(strings.TrimSpace(stderr.String()), "\n")
			return "", time.Time{}, Scrubbed(fmt.Errorf("the token command %s: %w: %.200s", words[0], err, said), append(secretArguments(words[1:]), token)...)
		case token == "":
			return "", time.Time{}, fmt.Errorf("the token command %s printed nothing", words[0])
		case strings.ContainsAny(token, " \t\r\n"):
			return "", time.Time{}, fmt.Errorf("the token command %s printed more than a token%s", words[0], secrets.Remark("what it printed", token))
		}
		return token, oauth.Expiry(token), nil
	}
}

// secretArguments returns which of a command's arguments must not appear in an error: those
// that are long enough to be secrets, and the values in them.
func secretArguments(arguments []string) (secrets []string) {
	const short = 4
	for _, a := range arguments {
		_, value, _ := strings.Cut(a, "=")
		for _, s := range []string{a, value} {
			if len(s) >= short {
				secrets = append(secrets, s)
			}
		}
	}
	return secrets
}

// TokenFromAWS signs a token for MSK. It finds its credentials where AWS's own tools do:
// environment, profile, web identity, instance or container role.
func TokenFromAWS(region string) TokenSource {
	return func(ctx context.Context) (string, time.Time, error) {
		token, expires, err := signer.GenerateAuthToken(ctx, region)
		if err != nil {
			return "", time.Time{}, fmt.Errorf("no token for AWS_MSK_IAM: %w", err)
		}
		return token, time.UnixMilli(expires), nil
	}
}

// tokenCache keeps a token for the many connections that are opened at the same time after a
// broker's restart. A token without a known expiry is used for opaqueLife.
type tokenCache struct {
	source TokenSource

	mu    sync.Mutex
	token string
	until time.Time
}

const (
	opaqueLife = 30 * time.Second
	// tokenMargin is how long a token must still be valid to be used. It has to reach the
	// broker, whose clock may be ahead.
	tokenMargin = 30 * time.Second
)

func (c *tokenCache) get(ctx context.Context) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.token != "" && now.Before(c.until) {
		return c.token, nil
	}
	token, expires, err := c.source(ctx)
	if err != nil {
		return "", err
	}
	if expires.IsZero() {
		expires = now.Add(opaqueLife + tokenMargin)
	}
	c.token, c.until = token, expires.Add(-tokenMargin)
	return token, nil
}

// refused forgets a token that a broker has refused.
func (c *tokenCache) refused(token string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.token == token {
		c.token = ""
	}
}
