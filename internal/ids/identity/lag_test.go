package identity

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// lagging returns a registry with a server for each delay. A server knows all schemas once its delay has passed.
// One with a negative delay hangs.
func lagging(t *testing.T, delays ...time.Duration) *Registry {
	start, byHost, cfg := time.Now(), make(map[string]time.Duration), RegistryConfig{Timeout: 5 * time.Second}
	for i, delay := range delays {
		host := "127.0.0." + string(rune('1'+i))
		byHost[host] = delay
		cfg.URLs = append(cfg.URLs, "http://"+host)
	}
	r := connect(t, cfg)
	r.transport.RegisterProtocol("http", &handled{handler: func(w http.ResponseWriter, req *http.Request) {
		switch delay := byHost[req.URL.Host]; {
		case delay < 0:
			<-req.Context().Done()
		case time.Since(start) < delay:
			unknown(w, req)
		default:
			known(w, req)
		}
	}})
	return r
}

func expectLook(t *testing.T, r *Registry, schema int, want Why, takes time.Duration) {
	t.Helper()
	start := time.Now()
	if why, err := look(t.Context(), &Reader{Registry: r}, schema); why != want || err != nil || time.Since(start) != takes {
		t.Errorf("schema %d %v after %v, %v; want: %v after %v", schema, why, time.Since(start), err, want, takes)
	}
}

func TestAnotherServerHasTheSchema(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { expectLook(t, lagging(t, time.Hour, time.Hour, 0), 0, Found, 0) })
}

func TestTheOnlyServerIsAMomentBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		expectLook(t, lagging(t, 150*time.Millisecond), 0, Found, 300*time.Millisecond)
	})
}

func TestAYoungIDIsUnknownOnlyBriefly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := lagging(t, time.Second)
		expectLook(t, r, 0, UnknownSchema, 700*time.Millisecond)
		time.Sleep(time.Second)
		expectLook(t, r, 0, Found, 0)
	})
}

func TestUnknownIDsSeldomWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := lagging(t, time.Hour, -1)
		expectLook(t, r, 0, UnknownSchema, r.timeout+700*time.Millisecond)
		expectLook(t, r, 1, UnknownSchema, 0)
		time.Sleep(impatientFor + time.Second)
		expectLook(t, r, 0, UnknownSchema, 0)
		expectLook(t, r, 2, UnknownSchema, 700*time.Millisecond)
	})
}
