package setup

import (
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/config/oauth"
	"github.com/oncegate/oncegate/upstream"
	"github.com/oncegate/oncegate/upstream/sasl"
)

// Upstream returns the settings for connections to brokers.
func Upstream(cfg *config.Config, log *zap.Logger) upstream.Config {
	up := upstream.Config{
		Brokers:         cfg.UpstreamBrokers,
		ClientID:        "oncegate",
		DialTimeout:     cfg.UpstreamDialTimeout,
		RefreshInterval: cfg.UpstreamRefresh,
		Idempotence: map[config.Choice]upstream.Idempotence{
			"auto":   upstream.AskBrokers,
			"broker": upstream.ByBrokers,
			"none":   upstream.ByOncegate,
		}[cfg.UpstreamIdempotence],
		FailAmbiguous: cfg.UpstreamAmbiguous == "fail",
		Log:           log,
		SASL: sasl.Config{
			Mechanism:  sasl.Mechanism(cfg.UpstreamSASLMechanism),
			User:       cfg.UpstreamSASLUser,
			Password:   Secret(cfg.UpstreamSASLPassword, cfg.UpstreamSASLPasswordFile),
			Token:      Token(cfg, log),
			Extensions: cfg.UpstreamSASLExtensions,
			AWSRegion:  cfg.UpstreamSASLAWSRegion,
			Kerberos: sasl.Kerberos{
				Service:    cfg.UpstreamSASLKerberosService,
				Realm:      cfg.UpstreamSASLKerberosRealm,
				ConfigFile: string(cfg.UpstreamSASLKerberosConfigFile),
				KeytabFile: string(cfg.UpstreamSASLKerberosKeytabFile),
				CCacheFile: string(cfg.UpstreamSASLKerberosCCacheFile),
			},
		},
	}
	up.TLS = cfg.UpstreamCerts()
	return up
}

// Secret returns nil if neither is set.
func Secret(value config.Secret, file config.File) sasl.Secret {
	switch {
	case file != "":
		return sasl.SecretFile(string(file))
	case value != "":
		return sasl.FixedSecret(string(value))
	}
	return nil
}

// Token returns nil if no source is set.
func Token(cfg *config.Config, log *zap.Logger) sasl.TokenSource {
	switch {
	case cfg.UpstreamSASLTokenFile != "":
		return sasl.TokenFromFile(string(cfg.UpstreamSASLTokenFile))
	case cfg.UpstreamSASLTokenCommand != "":
		return sasl.TokenFromCommand(string(cfg.UpstreamSASLTokenCommand))
	case cfg.UpstreamSASLTokenURL != "":
		endpoint := oauth.Endpoint{
			URL:          string(cfg.UpstreamSASLTokenURL),
			ClientID:     cfg.UpstreamSASLClientID,
			ClientSecret: Secret(cfg.UpstreamSASLClientSecret, cfg.UpstreamSASLClientSecretFile),
			Scopes:       cfg.UpstreamSASLScopes,
			Audience:     cfg.UpstreamSASLAudience,
			TLS:          cfg.TokenCAs(log),
		}
		return endpoint.Token
	}
	return nil
}
