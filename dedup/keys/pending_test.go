package keys

import (
	"maps"
	"testing"

	"pgregory.net/rapid"
)

// The table of pending keys does what a map does.
func TestPendingKeys(t *testing.T) {
	t.Parallel()
	claims := rapid.SampledFrom([]*Claim{{At: 1}, {At: 2}, {At: 3}})
	some := rapid.Custom(func(rt *rapid.T) Key { // many have the same sum, and so the same head
		return Key{rapid.Uint64Range(1, 8).Draw(rt, "first"), rapid.Uint64Range(0, 3).Draw(rt, "second")}
	})
	rapid.Check(t, func(rt *rapid.T) {
		var p pendingKeys
		twin := make(map[Key]*Claim)
		rt.Repeat(map[string]func(*rapid.T){
			"set": func(rt *rapid.T) {
				for _, key := range rapid.SliceOfN(some, 1, 8).Draw(rt, "keys") {
					c := claims.Draw(rt, "claim")
					if wasFree := p.set(key, c); wasFree != (twin[key] == nil) {
						rt.Fatalf("%v was free: %t", key, wasFree)
					}
					twin[key] = c
				}
			},
			"remove": func(rt *rapid.T) {
				key := some.Draw(rt, "key")
				p.remove(key)
				delete(twin, key)
			},
			"removeFunc": func(rt *rapid.T) {
				over := claims.Draw(rt, "claim")
				p.removeFunc(func(c *Claim) bool { return c == over })
				maps.DeleteFunc(twin, func(_ Key, c *Claim) bool { return c == over })
			},
			"": func(rt *rapid.T) {
				if all := maps.Collect(p.all); p.len != len(twin) || !maps.Equal(all, twin) {
					rt.Fatalf("it has %d keys: %v, want %v", p.len, all, twin)
				}
				for key, c := range twin {
					if p.get(key) != c {
						rt.Fatalf("%v is not found", key)
					}
				}
			},
		})
	})
}
