package ids

import (
	"maps"
	"testing"

	"pgregory.net/rapid"
)

// The table of pending ids does what a map does.
func TestPendingIDs(t *testing.T) {
	t.Parallel()
	claims := rapid.SampledFrom([]*Claim{{At: 1}, {At: 2}, {At: 3}})
	some := rapid.Custom(func(rt *rapid.T) ID { // many have the same sum, and so the same head
		return ID{rapid.Uint64Range(1, 8).Draw(rt, "first"), rapid.Uint64Range(0, 3).Draw(rt, "second")}
	})
	rapid.Check(t, func(rt *rapid.T) {
		var p pendingIDs
		twin := make(map[ID]*Claim)
		rt.Repeat(map[string]func(*rapid.T){
			"set": func(rt *rapid.T) {
				for _, id := range rapid.SliceOfN(some, 1, 8).Draw(rt, "keys") {
					c := claims.Draw(rt, "claim")
					if wasFree := p.set(id, c); wasFree != (twin[id] == nil) {
						rt.Fatalf("%v was free: %t", id, wasFree)
					}
					twin[id] = c
				}
			},
			"remove": func(rt *rapid.T) {
				id := some.Draw(rt, "key")
				p.remove(id)
				delete(twin, id)
			},
			"removeFunc": func(rt *rapid.T) {
				over := claims.Draw(rt, "claim")
				p.removeFunc(func(c *Claim) bool { return c == over })
				maps.DeleteFunc(twin, func(_ ID, c *Claim) bool { return c == over })
			},
			"": func(rt *rapid.T) {
				if all := maps.Collect(p.all); p.len != len(twin) || !maps.Equal(all, twin) {
					rt.Fatalf("it has %d keys: %v, want %v", p.len, all, twin)
				}
				for id, c := range twin {
					if p.get(id) != c {
						rt.Fatalf("%v is not found", id)
					}
				}
			},
		})
	})
}
