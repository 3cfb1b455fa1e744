// Package ports says which port of a range a broker gets. The answer follows from the brokers' ids
// alone, so it is the same in every Oncegate and after every restart. Ports are counted from the
// first one of the range.
//
// Clients remember ports. A change of these rules is a change of what is released.
package ports

import (
	"math/big"
	"slices"
)

// firstGenerated is the first id that Kafka gives to brokers that have none in their settings.
const firstGenerated = 1001

// Home returns the port that a broker gets in a range of count ports, unless another one has it.
//
// An id below count is its own port. Higher ids count down from the last port, which belongs to
// 1001, and go round in the upper nine tenths of the range.
func Home(id int32, count int) int { return home(id, count, circle(count)) }

func home(id int32, count, circle int) int {
	if isLow(id, count) {
		return int(id)
	}
	n := int64(circle)
	return count - 1 - int(((int64(id)-firstGenerated)%n+n)%n)
}

func isLow(id int32, count int) bool { return id >= 0 && int(id) < count }

// circle returns how many ports the high ids share. It is a prime, so that ids which are 100 or
// 1000 apart don't meet: 89 for the usual 98 ports. A small range is shared as a whole.
func circle(count int) int {
	for n := count - count/10; n > 10; n-- {
		if big.NewInt(int64(n)).ProbablyPrime(0) {
			return n
		}
	}
	return count
}

// Collision is a broker whose home another broker has.
type Collision struct{ ID, With int32 }

// Assign returns the ports of brokers by id. A broker is missing only if all ports are taken.
//
// Of several brokers with the same home, the lowest id gets it. Each of the others gets the next
// free port behind the opposite one of the range: the ports near its home are the likely homes of
// brokers that come later.
func Assign(ids []int32, count int) (ports map[int32]int, collisions []Collision) {
	ports = make(map[int32]int, len(ids))
	if count < 1 {
		return ports, nil
	}
	owners := make(map[int]int32, len(ids))
	n := circle(count)
	for _, id := range ascending(ids) {
		port := home(id, count, n)
		if with, taken := owners[port]; taken {
			collisions = append(collisions, Collision{id, with})
		} else {
			ports[id], owners[port] = port, id
		}
	}
	for _, c := range collisions {
		for port := home(c.ID, count, n) + count/2; len(owners) < count; port++ {
			if _, taken := owners[port%count]; !taken {
				ports[c.ID], owners[port%count] = port%count, c.ID
				break
			}
		}
	}
	return ports, collisions
}

// Former returns the ids by port, as earlier releases gave ports to brokers that they met all at
// once: each high id got the highest free port.
func Former(ids []int32, count int) map[int]int32 {
	owners := make(map[int]int32, len(ids))
	last := count - 1
	for _, id := range ascending(ids) {
		if isLow(id, count) {
			owners[int(id)] = id
			continue
		}
		for ; last >= 0; last-- {
			if _, taken := owners[last]; !taken {
				owners[last] = id
				break
			}
		}
	}
	return owners
}

// ascending returns the ids in order, each once. Negative ones, which no real broker has, come last.
func ascending(ids []int32) []int32 {
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	negative, _ := slices.BinarySearch(ids, 0)
	return slices.Concat(ids[negative:], ids[:negative])
}
