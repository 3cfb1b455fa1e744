package redisstore

import (
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/redis"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// forClients are the rights that Redis' manual gives the clients of a Sentinel. INFO is not among them.
const forClients = "-@all +auth +client|getname +client|id +client|setname +command +hello +ping +role +sentinel|get-master-addr-by-name " +
	"+sentinel|master +sentinel|myid +sentinel|replicas +sentinel|sentinels"

func TestSentinelsWithALoginOfTheirOwn(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		users          []string // of the Sentinel
		user, password string
		fault          string
	}{
		"a password":       {users: []string{"default resetpass >own"}, password: "own"},
		"a user":           {users: []string{"shop on >own " + forClients, "default off"}, user: "shop", password: "own"},
		"no right to INFO": {users: []string{"default -info"}},
		"no login":         {users: []string{"default resetpass >own"}, fault: "sentinel_password"},
		"a wrong password": {users: []string{"default resetpass >own"}, password: "other", fault: "WRONGPASS"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sentinel := redis.StartSentinel(t, redis.Start(t), "")
			for _, user := range c.users {
				command := []any{"acl", "setuser"}
				for word := range strings.FieldsSeq(user) {
					command = append(command, word)
				}
				sentinel.Do(t, command...)
			}
			s := open(t, func(cfg *Config) {
				cfg.Master, cfg.SentinelUser = "main", c.user
				if c.password != "" {
					cfg.SentinelPassword = func() (string, error) { return c.password, nil }
				}
			}, sentinel.Addr)
			if c.fault == "" {
				expect(t, "claimed", s.claim(t, 1, "a"), "mine")
				return
			}
			wait.Until(t, "the store counts as down", func() bool { return s.down.Load() != nil })
			if err := *s.down.Load(); !strings.Contains(err.Error(), c.fault) {
				t.Error(err)
			}
		})
	}
}

// Without INFO, Oncegate can't know whether a master evicts ids. It must not pass for a Sentinel.
func TestAMasterWithoutINFOIsRefused(t *testing.T) {
	t.Parallel()
	master := redis.Start(t)
	if redis.Chosen() == redis.Kvrocks {
		t.Skip("Kvrocks has no ACLs")
	}
	master.Do(t, "acl", "setuser", "shop", "on", ">own", "~*", "+@all", "-info")
	s := open(t, func(cfg *Config) {
		cfg.Master, cfg.User = "main", "shop"
		cfg.Password = func() (string, error) { return "own", nil }
	}, redis.StartSentinel(t, master, "").Addr)
	if err := s.Claim(t.Context(), []*Batch{batch(1, "a")}); err == nil {
		t.Error("the claim succeeds")
	}
}
