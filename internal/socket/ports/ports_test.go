package ports

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

const usual = 98

func homeOf(id int32, count int) int { return home(id, count, circle(count)) }

// pools returns size ids from each first one on.
func pools(size int32, firsts ...int32) (ids []int32) {
	for _, first := range firsts {
		for i := range size {
			ids = append(ids, first+i)
		}
	}
	return ids
}

// These ports are released: clients remember them across an upgrade.
func TestHomes(t *testing.T) {
	for id, want := range map[int32]int{
		0: 0, 97: 97, 98: 21, 100: 19, 101: 18, 200: 97, 201: 96, 301: 85,
		1000: 9, 1001: 97, 1002: 96, 1003: 95, 10000: 87,
	} {
		if got := homeOf(id, usual); got != want {
			t.Errorf("broker %d has port %d, want %d", id, got, want)
		}
	}
}

func TestUsualIDsDontCollide(t *testing.T) {
	for name, ids := range map[string][]int32{
		"low":            pools(98, 0),
		"generated":      pools(89, 1001),
		"low, generated": slices.Concat(pools(30, 0), pools(60, 1001)),
		"racks":          pools(10, 101, 201, 301, 401, 501),
		"hundreds":       pools(1, 0, 100, 200, 300, 400, 500, 600, 700, 800, 900),
		"node pools":     pools(9, 0, 100, 200, 300, 400),
		"pools of ten":   pools(5, 0, 10, 20, 100, 200),
		"thousands":      pools(9, 0, 1000, 2000, 3000, 4000),
		"ten thousands":  pools(20, 10000, 20000, 30000),
		"the highest":    pools(20, math.MaxInt32-19),
	} {
		if _, collisions := Assign(ids, usual); len(collisions) > 0 {
			t.Errorf("%s: %v", name, collisions)
		}
	}
}

// For any brokers and any range: the order does not matter, no port is given twice, none stays free
// while a broker lacks one, and only a reported broker is not at home.
func TestAssign(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	collided := 0
	for range 2000 {
		count, seen := 1+random.IntN(120), make(map[int32]bool)
		for range random.IntN(40) {
			seen[[]int32{random.Int32N(130), random.Int32N(3000), int32(random.Uint32())}[random.IntN(3)]] = true
		}
		ids := slices.Sorted(maps.Keys(seen))
		ports, collisions := Assign(ids, count)
		collided += len(collisions)
		random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
		if again, also := Assign(append(ids, ids...), count); !maps.Equal(ports, again) || !slices.Equal(collisions, also) {
			t.Fatalf("%v in %d ports: %v, and in another order %v", ids, count, ports, again)
		}
		if n := len(slices.Compact(slices.Sorted(maps.Values(ports)))); n != len(ports) || n != min(len(ids), count) {
			t.Fatalf("%v in %d ports: %v", ids, count, ports)
		}
		for _, id := range ids {
			port, has := ports[id]
			reported := slices.ContainsFunc(collisions, func(c Collision) bool { return c.ID == id && ports[c.With] == homeOf(id, count) })
			if port < 0 || port >= count || reported == (has && port == homeOf(id, count)) || isLow(id, count) && port != int(id) {
				t.Fatalf("%v in %d ports: broker %d has %d; collisions: %v", ids, count, id, port, collisions)
			}
		}
	}
	if collided == 0 {
		t.Error("no collision was tried")
	}
}
