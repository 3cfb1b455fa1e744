package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheLoginOfSentinels(t *testing.T) {
	t.Parallel()
	const store = "UPSTREAM_BROKERS=a:1 IDEMPOTENCY_STORE=redis://a"
	for given, want := range map[string]*SentinelLogin{ // nil for a fault
		"?master=m": {},
		"?master=m&sentinel_password=s3cr3t%26%2B%20%23":                         {Password: "s3cr3t&+ #"},
		"?sentinelUsername=u&sentinelPassword=s3cr3t@=&master=m":                 {User: "u", Password: "s3cr3t@="},
		"?master=m&sentinel_user=u&sentinel_password_file=/etc/p":                {User: "u", PasswordFile: "/etc/p"},
		"?master=m&sentinel_user=u":                                              nil,
		"?sentinel_password=s3cr3t":                                              nil,
		"?master=m&sentinel_pasword=s3cr3t":                                      nil,
		"?master=m&sentinel_password=a&s3cr3t":                                   nil,
		"?master=m&sentinel_password=%s3cr3t":                                    nil,
		"?master=m&password=s3cr3t":                                              nil,
		"?master=m&sentinel_password=s3cr3t&sentinel_password_file=/etc/p":       nil,
		"?master=m&sentinel_password=s3cr3t IDEMPOTENCY_STORE_TLS_SERVER_NAME=b": nil,
	} {
		environ := strings.Fields(store + given)
		c, warnings, err := Load(environ)
		if (err == nil) != (want != nil) || err == nil && c.IdempotencyStore.Sentinel != *want {
			t.Errorf("%s: %+v, %v", given, c.IdempotencyStore, err)
		}
		if shown := fmt.Sprintf("%v %v %s %+v", err, warnings, c.Values(environ), c); strings.Contains(shown, "s3cr3t") {
			t.Errorf("%s: the password is shown in %s", given, shown)
		}
	}
}
