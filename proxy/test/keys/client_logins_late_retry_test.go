package keys_test

import (
	"bytes"
	"sync/atomic"
	"testing"

	. "github.com/oncegate/oncegate/proxy/internal/proxytest"
	"github.com/oncegate/oncegate/test/redis"
)

// A key is set free, since its slot can't be reached. The next claim overtakes that news, and finds
// the key in the same slot. Its record is stored again once, and counted once.
func TestAbandonedSlotIsCountedOnce(t *testing.T) {
	t.Parallel()
	var late atomic.Bool
	way, err := redis.Relay(redis.Start(t).Addr, func(p redis.Piece) {
		if at := bytes.Index(p.Bytes, []byte("'DEL', KEYS")); at >= 0 && late.Swap(false) {
			copy(p.Bytes[at:], "'GET'") // the news has no effect yet
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { way.Close() })
	r := newLoginsRig(t, Sharing(t, &redis.Server{Addr: way.Addr().String()}))
	r.loseAnswer("writer", Lettered(0, "ab"))
	r.move(0, 1)
	late.Store(true)
	Expect(t, "the retry", r.write("both", Lettered(1, "b")).Code, 0)
	Expect(t, "the news was late", !late.Load(), true)
	r.holds("ab", "b", 1)
}
