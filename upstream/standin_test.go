package upstream

import (
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Some services offer only old versions of Fetch, or only new ones. A lost answer must not stop a
// producer for ever.
func TestEmulateWithOtherFetchVersions(t *testing.T) {
	for name, offered := range map[string]kmsg.ApiVersionsResponseApiKey{"old": {MaxVersion: 6}, "new": {MinVersion: 11, MaxVersion: 13}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := startPlain(t)
			var lose atomic.Bool
			d := NewDialer(lossy(k, &lose))
			greeting, err := d.Greet(t.Context(), k.ListenAddrs()[0])
			if err != nil {
				t.Fatal(err)
			}
			offered.ApiKey = int16(kmsg.Fetch)
			for i, key := range greeting.ApiKeys {
				if key.ApiKey == offered.ApiKey {
					greeting.ApiKeys[i] = offered
				}
			}
			k.ControlKey(int16(kmsg.ApiVersions), func(req kmsg.Request) (kmsg.Response, error, bool) {
				k.KeepControl()
				r := req.ResponseKind().(*kmsg.ApiVersionsResponse)
				r.ApiKeys = greeting.ApiKeys
				return r, nil, true
			})
			var refused atomic.Int32
			k.ControlKey(offered.ApiKey, func(req kmsg.Request) (kmsg.Response, error, bool) {
				k.KeepControl()
				v := req.GetVersion()
				return nil, net.ErrClosed, (v < offered.MinVersion || v > offered.MaxVersion) && refused.Add(1) < 4 // or the test would hang
			})
			client := through(t, d, k)
			produce(t, client, "a")
			lose.Store(true)
			produce(t, client, "b", "c")
			if got := stored(t, k); got != "a b c" || refused.Load() > 0 {
				t.Errorf("stored %q, after %d requests in a version that isn't offered", got, refused.Load())
			}
		})
	}
}
