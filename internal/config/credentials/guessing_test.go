package credentials

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/oncegate/oncegate/test/kit/tier"
	"github.com/oncegate/oncegate/test/kit/wait"
)

func withCost(t *testing.T, cost int) string {
	t.Helper()
	b, err := bcrypt.GenerateFromPassword([]byte(password), cost)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func usersOf(t *testing.T, lines ...string) *Users {
	t.Helper()
	byName, _, err := parse([]byte(strings.Join(lines, "\n")))
	if err != nil {
		t.Fatal(err)
	}
	return newUsers(byName)
}

func try(u *Users, from, user, password string) error {
	_, _, err := u.Start(Plain, from).Step([]byte("\x00" + user + "\x00" + password))
	return err
}

// While one host sends many guesses for one user, other logins are not held up:
// another user from the same host, and the same user from another host.
func TestGuessingHoldsUpNobodyElse(t *testing.T) {
	u := usersOf(t, "alice:"+withCost(t, bcrypt.MinCost), "bob:"+withCost(t, bcrypt.MinCost))
	const many = 100
	var refused atomic.Int32
	var all sync.WaitGroup
	defer all.Wait()
	begin := sync.OnceFunc(guesses.wait("test", "nobody")) // until then, all logins wait
	defer begin()
	awaitCallers := func(key [2]string, n int) {
		wait.Until(t, fmt.Sprintf("%d wait at %q", n, key), func() bool {
			guesses.mu.Lock()
			defer guesses.mu.Unlock()
			return guesses.waiting[key] != nil && guesses.waiting[key].callers == n
		})
	}
	for n := range many {
		all.Go(func() {
			if try(u, "evil", "alice", fmt.Sprint("guess ", n)) == nil {
				t.Error("a guess got in")
			}
			refused.Add(1)
		})
	}
	awaitCallers([2]string{"user of evil", "alice"}, many)
	for _, c := range []struct{ from, user string }{{"evil", "bob"}, {"good", "alice"}} {
		all.Go(func() {
			if err := try(u, c.from, c.user, password); err != nil {
				t.Errorf("%s from %s: %v", c.user, c.from, err)
			}
			if n := refused.Load(); n > 20 {
				t.Errorf("%s from %s waited for %d guesses", c.user, c.from, n)
			}
		})
		awaitCallers([2]string{"user of " + c.from, c.user}, 1)
	}
}

// processorTime returns how long this process has computed. Other processes don't change that.
func processorTime(t *testing.T) time.Duration {
	t.Helper()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// Many clients of one user log in together after a restart. They need bcrypt only
// once.
func TestManyClientsOfOneUser(t *testing.T) {
	u := usersOf(t, "alice:"+withCost(t, 7))
	began := processorTime(t)
	if err := try(u, "host", "alice", "wrong"); err == nil {
		t.Error("a guess got in")
	}
	one := processorTime(t) - began
	began = processorTime(t)
	var all sync.WaitGroup
	for range 100 {
		all.Go(func() {
			if err := try(u, "host", "alice", password); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if took := processorTime(t) - began; took > 20*one {
		t.Errorf("100 clients took %v, one %v", took, one)
	}
}

// A refusal takes the same time for every name. So the time doesn't reveal which
// users exist, nor which have logged in.
func TestRefusalsTakeAsLong_NoRace(t *testing.T) {
	tier.SkipUnlessNamed(t)
	u := usersOf(t, "slow:"+withCost(t, 7), "fast:"+withCost(t, 5), "known:"+withCost(t, 7), "plain:"+password)
	if err := try(u, "host", "known", password); err != nil {
		t.Fatal(err)
	}
	least := make(map[string]time.Duration)
	for range 10 {
		for _, user := range []string{"slow", "fast", "known", "plain", "nobody"} {
			began := processorTime(t)
			if try(u, "host", user, "wrong") == nil {
				t.Errorf("%s got in", user)
			}
			if took := processorTime(t) - began; least[user] == 0 || took < least[user] {
				least[user] = took
			}
		}
	}
	for user, took := range least {
		if took < least["slow"]/2 || took > 2*least["slow"] {
			t.Errorf("%v for %s, %v for slow", took, user, least["slow"])
		}
	}
}
