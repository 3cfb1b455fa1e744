// Package lanes keeps programs working that were written for an earlier release. The proxy does not use it.
//
// Deprecated: use package proxy.
package lanes

import (
	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/dedup/stamp"
	"github.com/oncegate/oncegate/internal/kafka/produceerr"
	"github.com/oncegate/oncegate/proxy/internal/produce/topics"
	"github.com/oncegate/oncegate/proxy/lanes/internal/pidpool"
)

type (
	Pool     pidpool.Pool
	Producer pidpool.Producer
	Turn     pidpool.Reservation
	View     = pidpool.View
)

type Need struct {
	Topics    *topics.Table
	Version   uint64
	Contact   uint64
	ByID      bool
	OwnLogin  bool
	User      string
	Confirmed map[uint32]struct{}
}

func (n *Need) in() *pidpool.Need {
	return &pidpool.Need{
		Topics: n.Topics, Version: n.Version, ConnGeneration: n.Contact, ByID: n.ByID,
		Passthrough: n.OwnLogin, User: n.User, Confirmed: n.Confirmed,
	}
}

func (ps *Pool) in() *pidpool.Pool      { return (*pidpool.Pool)(ps) }
func (ps *Pool) Put(p *Producer)        { ps.in().Put(p.in()) }
func (ps *Pool) Sizes() (all []int)     { return ps.in().Sizes() }
func (ps *Pool) Take(n *Need) *Producer { return (*Producer)(ps.in().Take(n.in())) }

func New(id int64, epoch int16, n *Need, witness uint32) *Producer {
	return (*Producer)(pidpool.New(id, epoch, n.in(), witness))
}

func (p *Producer) in() *pidpool.Producer            { return (*pidpool.Producer)(p) }
func (p *Producer) ID() int64                        { return p.in().ID() }
func (p *Producer) Look(by dedup.Link, f func(View)) { p.in().Look(by, f) }
func (p *Producer) Spoil()                           { p.in().Retire() }
func (p *Producer) Suits(n *Need) bool               { return p.in().Suits(n.in()) }

func (p *Producer) Filled(at topics.Partition, slot stamp.Slot, records int32) {
	p.in().Filled(at, slot, records)
}

func (p *Producer) Parked(at topics.Partition) (slot stamp.Slot, from int64, ok bool) {
	return p.in().Parked(at)
}

func (p *Producer) Take(at topics.Partition, by dedup.Link, now uint32, keyed bool) (t Turn, slot stamp.Slot, ok bool) {
	inner, slot, ok := p.in().Reserve(at, by, now, keyed)
	return Turn(inner), slot, ok
}

func (t *Turn) in() *pidpool.Reservation                               { return (*pidpool.Reservation)(t) }
func (t *Turn) End(fate produceerr.SequenceAction, open bool)          { t.in().End(fate, open) }
func (t *Turn) EndWithKeys(fate produceerr.SequenceAction, from int64) { t.in().EndWithIDs(fate, from) }
func (t *Turn) Free(stored bool)                                       { t.in().Free(stored) }
func (t *Turn) Park(from int64)                                        { t.in().Park(from) }
func (t *Turn) Spoil()                                                 { t.in().RetireProducerID() }
