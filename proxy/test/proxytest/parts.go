package proxytest

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/oncegate/oncegate/internal/socket/peer"
	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/conn/budget"
	"github.com/oncegate/oncegate/proxy/conn/endpoint"
	"github.com/oncegate/oncegate/proxy/conn/listen"
	"github.com/oncegate/oncegate/proxy/conn/relay"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	"github.com/oncegate/oncegate/proxy/retries/receipts"
	"github.com/oncegate/oncegate/proxy/step"
)

// Parts are the unexported parts of a proxy. Tests wait for their states, and move their time on.
// Reflection finds them, so that the binary needs no code for tests.
type Parts struct {
	Config         *proxy.Config
	Kafka          *endpoint.Kafka
	Common         *step.Common
	Relay          *relay.Config
	Listeners      *listen.Listeners
	Memory         *budget.Budget
	Receipts       *receipts.Table
	IDs            *idtable.Table
	Ends           *peer.Watch
	ConnGeneration *atomic.Uint64
	Handshakes     *atomic.Int64

	Mu       *sync.Mutex // guards Sessions
	Sessions map[*relay.Session]struct{}
}

// PartsOf returns the parts of a proxy.
func PartsOf(p *proxy.Proxy) Parts {
	return Parts{
		Config:         field[proxy.Config](p, "cfg"),
		Kafka:          *field[*endpoint.Kafka](p, "kafka"),
		Common:         *field[*step.Common](p, "common"),
		Relay:          *field[*relay.Config](p, "relay"),
		Listeners:      *field[*listen.Listeners](p, "listeners"),
		Memory:         *field[*budget.Budget](p, "budget"),
		Receipts:       *field[*receipts.Table](p, "receipts"),
		IDs:            *field[*idtable.Table](p, "ids"),
		Ends:           *field[*peer.Watch](p, "ends"),
		ConnGeneration: field[atomic.Uint64](p, "connGeneration"),
		Handshakes:     field[atomic.Int64](p, "handshakes"),
		Mu:             field[sync.Mutex](p, "mu"),
		Sessions:       *field[map[*relay.Session]struct{}](p, "sessions"),
	}
}

// field returns the address of a field of the struct that of points to. With several names, it
// goes down into nested structs. It panics if a field has been renamed, or has another type.
func field[T any](of any, path ...string) *T {
	v := reflect.ValueOf(of).Elem()
	for _, name := range path {
		v = v.FieldByName(name)
		if !v.IsValid() {
			panic(fmt.Sprintf("proxytest: %T has no field %v", of, path))
		}
	}
	if want := reflect.TypeFor[T](); !v.Type().ConvertibleTo(want) || v.Kind() != want.Kind() {
		panic(fmt.Sprintf("proxytest: field %v of %T is a %v, not a %v", path, of, v.Type(), want))
	}
	return (*T)(v.Addr().UnsafePointer())
}

// allSessions returns the sessions, oldest first.
func (p *Parts) allSessions() []*relay.Session {
	p.Mu.Lock()
	defer p.Mu.Unlock()
	byAge := func(a, b *relay.Session) int { return cmp.Compare(a.Client().Link, b.Client().Link) }
	return slices.SortedFunc(maps.Keys(p.Sessions), byAge)
}

// WatchSessions has each session check its limits now, and not only at the next second.
func (p *Parts) WatchSessions() {
	for _, s := range p.allSessions() {
		s.Watch(p.Common.Clock.Now(), p.Memory.IsScarce(), p.Relay.Room.IsAwaited())
	}
}

// FreeProducers returns how many producer ids for plain batches no connection uses. None may come or go meanwhile.
func (p *Parts) FreeProducers() int {
	return reflect.ValueOf(p.Relay.Produce).Elem().FieldByName("writer").FieldByName("pool").FieldByName("free").Len()
}
