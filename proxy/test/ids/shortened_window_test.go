package ids_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap/zaptest/observer"

	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// An id in a shared store keeps the window under which it was stored. The controls keep the window, and lengthen it.
func TestAShortenedWindowIsNoAllClear(t *testing.T) {
	t.Parallel()
	const warning = "ids from a longer window"
	for window, warns := range map[time.Duration]bool{10 * time.Minute: true, time.Hour: false, week: false} {
		t.Run(window.String(), func(t *testing.T) {
			t.Parallel()
			server := redis.Start(t)
			first := NewRig(t, Sharing(t, server), Ruled(idtable.Rule{Parts: "json:id", Window: time.Hour}))
			pay(first, t, "a11")
			awaitWhole(t, first)
			first.Shutdown(t.Context())
			next := podOn(t, first.Broker, Sharing(t, server), Ruled(idtable.Rule{Parts: "json:id", Window: window}))
			awaitWhole(t, next)
			if warns {
				next.Logged(t, warning)
			}
			Expect(t, "a warning", slices.ContainsFunc(next.Logs.All(), func(e observer.LoggedEntry) bool { return strings.Contains(e.Message, warning) }), warns)
		})
	}
}
