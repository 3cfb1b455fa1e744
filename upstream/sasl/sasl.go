// Package sasl holds Oncegate's own credentials for brokers: mechanisms, passwords and tokens. It
// turns them into settings for sarama, which does the handshake.
package sasl

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"

	"github.com/oncegate/oncegate/internal/config/secrets"
)

// Mechanism is a SASL mechanism that Oncegate can use to log in to brokers.
type Mechanism string

// The mechanisms. For the broker, AWS_MSK_IAM is OAUTHBEARER with a token that is signed by
// AWS credentials.
const (
	Plain       Mechanism = "PLAIN"
	ScramSHA256 Mechanism = "SCRAM-SHA-256"
	ScramSHA512 Mechanism = "SCRAM-SHA-512"
	OAuthBearer Mechanism = "OAUTHBEARER"
	AWSMSKIAM   Mechanism = "AWS_MSK_IAM"
	GSSAPI      Mechanism = "GSSAPI"
)

// Mechanisms returns all mechanisms.
func Mechanisms() []Mechanism {
	return []Mechanism{Plain, ScramSHA256, ScramSHA512, OAuthBearer, AWSMSKIAM, GSSAPI}
}

// Config says how Oncegate logs in to brokers. Fields that a mechanism does not use stay empty.
type Config struct {
	Mechanism  Mechanism         // empty for none
	User       string            // PLAIN, SCRAM; the principal's name for GSSAPI
	Password   Secret            // PLAIN, SCRAM; GSSAPI without keytab and credential cache
	Token      TokenSource       // OAUTHBEARER
	Extensions map[string]string // OAUTHBEARER (KIP-342), such as logicalCluster
	AWSRegion  string            // AWS_MSK_IAM
	Kerberos   Kerberos          // GSSAPI
}

// Kerberos says where GSSAPI finds its tickets. It needs KeytabFile, CCacheFile or
// Config.Password.
type Kerberos struct {
	Service    string // the first part of the brokers' principals, usually kafka
	Realm      string
	ConfigFile string // krb5.conf
	KeytabFile string
	CCacheFile string
}

// Secret returns a secret. It is called for each connection, so that the next one uses a
// changed secret. It is a function so that it can't be printed by accident.
type Secret func() (string, error)

// FixedSecret returns a secret that never changes.
func FixedSecret(s string) Secret { return func() (string, error) { return s, nil } }

// SecretFile returns a secret that is read from a file, without the line's end.
func SecretFile(path string) Secret {
	return func() (string, error) { return secrets.Read(path) }
}

// Check reads the files that s names, and returns all problems.
func Check(s *Config) (errs []error) {
	lack := func(what, variables string) {
		errs = append(errs, fmt.Errorf("SASL %s needs %s: set %s", s.Mechanism, what, variables))
	}
	switch s.Mechanism {
	case "":
	case Plain, ScramSHA256, ScramSHA512:
		if s.User == "" {
			lack("a user", "UPSTREAM_SASL_USER")
		}
		if s.Password == nil {
			lack("a password", "UPSTREAM_SASL_PASSWORD_FILE or UPSTREAM_SASL_PASSWORD")
		} else if _, err := s.Password(); err != nil {
			errs = append(errs, fmt.Errorf("the password for SASL %s can't be read: %w", s.Mechanism, err))
		}
	case OAuthBearer:
		if s.Token == nil {
			lack("a token", "UPSTREAM_SASL_TOKEN_FILE, UPSTREAM_SASL_TOKEN_COMMAND or UPSTREAM_SASL_TOKEN_URL")
		}
	case AWSMSKIAM:
		if s.AWSRegion == "" {
			lack("the cluster's region", "UPSTREAM_SASL_AWS_REGION")
		}
	case GSSAPI:
		if s.User == "" || s.Kerberos.Realm == "" {
			lack("a principal", "UPSTREAM_SASL_USER and UPSTREAM_SASL_KERBEROS_REALM")
		}
		if s.Kerberos.KeytabFile == "" && s.Kerberos.CCacheFile == "" && s.Password == nil {
			lack("a key", "UPSTREAM_SASL_KERBEROS_KEYTAB_FILE, UPSTREAM_SASL_KERBEROS_CCACHE_FILE or UPSTREAM_SASL_PASSWORD_FILE")
		}
		for _, f := range []string{s.Kerberos.ConfigFile, s.Kerberos.KeytabFile, s.Kerberos.CCacheFile} {
			if _, err := os.Stat(f); f != "" && err != nil {
				errs = append(errs, fmt.Errorf("a file for SASL GSSAPI can't be read: %w", err))
			}
		}
		if errs != nil {
			break
		}
		if err := s.Kerberos.checkConfigFile(); err != nil {
			errs = append(errs, err)
		}
	default:
		errs = append(errs, fmt.Errorf("unknown SASL mechanism %q: use one of %v", s.Mechanism, Mechanisms()))
	}
	return errs
}

// Authenticator turns a Config into settings for sarama, once for each connection.
type Authenticator struct {
	cfg    Config
	tokens *tokenCache // of OAUTHBEARER and AWS_MSK_IAM
}

// NewAuthenticator returns an authenticator. It reads nothing yet.
func NewAuthenticator(cfg Config) *Authenticator {
	a := &Authenticator{cfg: cfg}
	switch cfg.Mechanism {
	case OAuthBearer:
		a.tokens = &tokenCache{source: cfg.Token}
	case AWSMSKIAM:
		a.tokens = &tokenCache{source: TokenFromAWS(cfg.AWSRegion)}
	}
	return a
}

// Configure sets the authentication of one connection. The returned secrets must not appear in
// any error. normalise chooses SCRAM's second form of the user and password; see HasTwoForms.
func (a *Authenticator) Configure(ctx context.Context, cfg *sarama.Config, normalise bool) (secrets []string, err error) {
	if a.cfg.Mechanism == "" {
		return nil, nil
	}
	if errs := Check(&a.cfg); errs != nil {
		return nil, errors.Join(errs...)
	}
	login := &cfg.Net.SASL
	login.Enable = true
	login.Version = sarama.SASLHandshakeV1
	login.Mechanism = sarama.SASLMechanism(a.cfg.Mechanism)
	login.User = a.cfg.User
	if a.cfg.Password != nil {
		login.Password, err = a.cfg.Password()
		if err != nil {
			return nil, fmt.Errorf("the password can't be read: %w", err)
		}
		secrets = append(secrets, login.Password)
	}
	switch a.cfg.Mechanism {
	case ScramSHA256:
		login.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{hash: scram.SHA256, normalise: normalise} }
	case ScramSHA512:
		login.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{hash: scram.SHA512, normalise: normalise} }
	case OAuthBearer, AWSMSKIAM:
		login.Mechanism = sarama.SASLTypeOAuth
		token, err := a.tokens.get(ctx)
		if err != nil {
			return nil, err
		}
		secrets = append(secrets, token)
		login.TokenProvider = tokenProvider{token, a.cfg.Extensions}
	case GSSAPI:
		login.GSSAPI = a.cfg.Kerberos.sarama(a.cfg.User, login.Password)
	}
	return secrets, nil
}

func (k *Kerberos) sarama(user, password string) sarama.GSSAPIConfig {
	cfg := sarama.GSSAPIConfig{
		ServiceName: k.Service, Realm: k.Realm, KerberosConfigPath: k.ConfigFile, Username: user,
		AuthType: sarama.KRB5_USER_AUTH, Password: password,
		KeyTabPath: k.KeytabFile, CCachePath: k.CCacheFile,
		// Active Directory does not support this pre-authentication.
		DisablePAFXFAST: true,
	}
	switch {
	case k.KeytabFile != "":
		cfg.AuthType = sarama.KRB5_KEYTAB_AUTH
	case k.CCacheFile != "":
		cfg.AuthType = sarama.KRB5_CCACHE_AUTH
	}
	return cfg
}

// tokenProvider gives sarama a token.
type tokenProvider struct {
	token      string
	extensions map[string]string
}

func (p tokenProvider) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: p.token, Extensions: p.extensions}, nil
}

// Advice returns what to check if a broker refuses the secrets that Configure has returned.
func (a *Authenticator) Advice(sent []string) string {
	for _, secret := range sent {
		if doubt := secrets.Doubt(secret); doubt != "" && a.tokens != nil {
			return "the token " + doubt
		} else if doubt != "" {
			return "the password " + doubt
		}
	}
	switch a.cfg.Mechanism {
	case OAuthBearer:
		return "check the token's issuer, audience and expiry against the broker's settings"
	case AWSMSKIAM:
		return "check UPSTREAM_SASL_AWS_REGION, and kafka-cluster:Connect in the policy of the AWS principal"
	case GSSAPI:
		const usual = "check UPSTREAM_SASL_USER, its key, UPSTREAM_SASL_KERBEROS_REALM and the clocks"
		if advice := a.cfg.Kerberos.adviceOnInclude(); advice != "" {
			return advice + "; if it has them, " + usual
		}
		return usual
	}
	return "check UPSTREAM_SASL_USER and its password, and that the user exists for this mechanism"
}

// Refused records that a broker has refused the secrets that Configure has returned. A token among
// them is not used again.
func (a *Authenticator) Refused(secrets []string) {
	if a.tokens != nil && len(secrets) > 0 {
		a.tokens.refused(secrets[len(secrets)-1])
	}
}

// Scrubbed returns err with the hidden texts removed from its message.
func Scrubbed(err error, hidden ...string) error { return secrets.Scrubbed(err, hidden...) }
