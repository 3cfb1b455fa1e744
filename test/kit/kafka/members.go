package kafka

import (
	"maps"
	"slices"
	"testing"
)

// Growing is a cluster whose brokers come and go. Its controller is no broker, and the brokers'
// ids may have gaps. So use Brokers to find one, not Broker.
type Growing struct {
	*Cluster
	distribution distribution
	nextID       int32
}

// StartGrowing runs a cluster with one controller until the test ends. The brokers' ids begin at
// first.
func StartGrowing(tb testing.TB, o Options, first int32) *Growing {
	tb.Helper()
	Require(tb)
	d, err := install(o.Version)
	if err != nil {
		tb.Fatal(err)
	}
	o.Controllers = 1
	c, err := prepare(o, d)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(c.Close)
	g := &Growing{Cluster: c, distribution: d, nextID: first}
	for _, b := range c.brokers {
		b.ID = g.takeID()
	}
	if err := c.run(); err != nil {
		tb.Fatal(err)
	}
	return g
}

func (g *Growing) takeID() int32 {
	g.nextID++
	return g.nextID - 1
}

// Add starts a broker with the next id, a new address and no data. It returns once all brokers
// know each other.
func (g *Growing) Add() (*Broker, error) {
	b, err := g.newNode(g.takeID(), g.distribution, slices.Sorted(maps.Keys(g.options.listeners())))
	if err != nil {
		return nil, err
	}
	if err := b.format(); err != nil {
		return nil, err
	}
	if err := b.launch(); err != nil {
		return nil, err
	}
	g.brokers = append(g.brokers, b)
	return b, g.AwaitAll(startLimit)
}

// Remove shuts a broker down for good.
func (g *Growing) Remove(b *Broker) error {
	g.brokers = slices.DeleteFunc(slices.Clone(g.brokers), func(other *Broker) bool { return other == b })
	return b.Stop()
}
