// Package producerids gets Oncegate's own producer ids for a connection, and reserves a slot for each batch
// with ids.
package producerids

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup"
	"github.com/oncegate/oncegate/internal/wire"
	"github.com/oncegate/oncegate/proxy/internal/pidpool"
	"github.com/oncegate/oncegate/proxy/internal/produce/ask"
	"github.com/oncegate/oncegate/proxy/internal/produce/step"
	"github.com/oncegate/oncegate/proxy/internal/roster"
	"github.com/oncegate/oncegate/proxy/internal/topics"
	"github.com/oncegate/oncegate/upstream"
)

// Config holds what the producers of all connections share.
type Config struct {
	*step.Common
	Pool           *pidpool.Pool
	ConnGeneration *atomic.Uint64 // changes when a broker closes one of Oncegate's own connections
}

// Producers holds the producer ids that stamp one connection's batches. Unless a method says otherwise, only
// the goroutine that reads the requests may call it.
type Producers struct {
	// HandlesAt is the value of topics.Table.Version when the current request's topic handles were looked up.
	HandlesAt uint64

	cfg    *Config
	client *step.Client
	conn   step.Conn
	view   *step.View
	ask    *ask.Broker

	all         []*pidpool.Producer // changed under conn's lock
	next        int                 // the index of the producer that ReserveSlot tries first
	raisedLimit int                 // see Widen
	count       atomic.Int32        // len(all) after the last add
	leasing     atomic.Bool         // see leaseAhead
	awaiting    atomic.Bool         // a batch waits for the response to another one
}

// Init prepares s for a client, whose requests are read into view.
func (s *Producers) Init(cfg *Config, client *step.Client, view *step.View, broker *ask.Broker) {
	s.cfg, s.client, s.conn, s.view, s.ask = cfg, client, client.Conn, view, broker
}

// All returns the producers. The caller must not change the list.
func (s *Producers) All() []*pidpool.Producer { return s.all }

// HadAny reports whether the connection has ever had a producer. Any goroutine may call it.
func (s *Producers) HadAny() bool { return s.count.Load() > 0 }

// Close returns all producers to the pool.
func (s *Producers) Close() {
	for _, p := range s.all {
		s.release(p)
	}
}

// NamesByID is the first Produce version that names topics by id (KIP-516).
const NamesByID = 13

// need returns the requirements for a producer that stamps the current request.
func (s *Producers) need() pidpool.Need {
	return pidpool.Need{
		Topics: s.client.Topics, Version: s.HandlesAt, ConnGeneration: s.cfg.ConnGeneration.Load(), ByID: s.view.Header.Version >= NamesByID,
		Passthrough: s.client.SASLPassthrough.Load(), User: s.client.User, Confirmed: s.ask.Confirmed(),
	}
}

// release lets other sessions use a producer.
func (s *Producers) release(p *pidpool.Producer) {
	s.report(p, s.cfg.Departed.Note)
	s.cfg.Pool.Put(p)
}

// Ensure makes sure that the session has a producer that can stamp the current request. It releases the
// producers that can't.
func (s *Producers) Ensure() error {
	s.releaseUnsuited()
	if len(s.all) > 0 {
		return nil
	}
	return s.add()
}

func (s *Producers) releaseUnsuited() {
	need := s.need()
	for i := len(s.all) - 1; i >= 0; i-- {
		if p := s.all[i]; !p.Suits(&need) {
			s.release(p)
			s.conn.Lock()
			s.all = slices.Delete(s.all, i, i+1)
			s.conn.Unlock()
		}
	}
}

// add gives the session one more producer. It takes one from the pool, or gets a new producer id.
func (s *Producers) add() (err error) {
	need := s.need()
	p := s.cfg.Pool.Take(&need)
	if p == nil {
		p, err = s.newProducer()
		if err != nil {
			return err
		}
	}
	s.conn.Lock()
	defer s.conn.Unlock()
	s.all = append(s.all, p)
	s.count.Store(int32(len(s.all)))
	return nil
}

// newProducer gets a new producer id from the brokers.
func (s *Producers) newProducer() (*pidpool.Producer, error) {
	need := s.need() // read first, so that a change during the request makes the producer unusable
	id, epoch, knownTopic, err := s.Lease()
	if err != nil {
		if err != ask.ErrUnstampable && s.client.Ctx.Err() == nil {
			s.client.Log().Warn("no producer id for a client's batch; the client gets a retriable error", zap.Error(err))
		}
		return nil, err
	}
	return pidpool.New(id, epoch, &need, knownTopic), nil
}

// Lease gets a new producer id from the brokers. If the client's own login is used, knownTopic is the handle of a
// topic that exists now. Otherwise it is 0.
func (s *Producers) Lease() (id int64, epoch int16, knownTopic uint32, err error) {
	if s.client.SASLPassthrough.Load() {
		return s.leaseWithLogin()
	}
	s.conn.Flush()
	id, epoch, err = s.cfg.Cluster.LeaseProducerID(s.client.Topics.ClusterID())
	switch {
	case errors.Is(err, upstream.ErrOtherCluster) || !s.client.SameCluster(): // the client has to connect again
		s.conn.Kill()
		err = s.client.Ctx.Err()
	case errors.Is(err, upstream.ErrNoProducerIDs):
		s.ask.NoteUnstampable(err)
		err = ask.ErrUnstampable
	}
	return id, epoch, 0, err
}

// LeaderMoved records that a stamped batch has got NOT_LEADER_OR_FOLLOWER. version is the version of its
// Produce request. hasHint says whether the response names the next leader. Any goroutine may call it.
func (s *Producers) LeaderMoved(at topics.Partition, version int16, hasHint bool) {
	s.ask.DoubtLeader(at, hasHint)
	s.leaseAhead(version)
}

// NoteLocalResponse calls LeaderMoved if batch i has the local response NOT_LEADER_OR_FOLLOWER. That happens
// if Oncegate has written its records in a separate request, and the broker has refused them.
func (s *Producers) NoteLocalResponse(p *step.Request, i int) {
	b, part := &p.Batches[i], &s.view.Partitions[i]
	if b.Disposition == step.Local && b.Response.ErrorCode == wire.NotLeaderOrFollower && !p.Acks0 {
		hasHint := b.Response.Details != nil && len(b.Response.Details.Brokers) > 0
		s.LeaderMoved(topics.Partition{Topic: s.client.Topics.Known(part.Topic, part.TopicID), Index: part.Index}, p.Version, hasHint)
	}
}

// leaseAhead fills the pool in the background, until it has as many producers as this connection has used.
// They are meant for the connection to the next leader, or for Widen.
func (s *Producers) leaseAhead(version int16) {
	cfg, known := s.cfg, s.client.Topics
	if !s.HadAny() || s.client.SASLPassthrough.Load() || cfg.Dialer.Emulates() {
		return
	}
	wasLeasing := s.leasing.Swap(true)
	if wasLeasing {
		return
	}
	need := pidpool.Need{Topics: known, Version: known.Version(), ConnGeneration: cfg.ConnGeneration.Load(), ByID: version >= NamesByID}
	var leases sync.WaitGroup
	for range max(2, s.count.Load()) { // a retry with ids may need new slots both before and after its old one
		p := cfg.Pool.Take(&need)
		if p != nil {
			defer cfg.Pool.Put(p) // only after the loop, so that it is not counted twice
			continue
		}
		leases.Go(func() {
			id, epoch, err := cfg.Cluster.LeaseProducerID(known.ClusterID())
			// A failure is ignored here. The next session that needs a producer id asks again, and reports the
			// error.
			if err == nil && known == cfg.Kafka.Topics() {
				cfg.Pool.Put(pidpool.New(id, epoch, &need, 0))
			}
		})
	}
	go func() {
		leases.Wait()
		s.leasing.Store(false)
	}()
}

// leaseWithLogin gets a new producer id over the connection of a client that logs in itself.
func (s *Producers) leaseWithLogin() (id int64, epoch int16, knownTopic uint32, err error) {
	if err := s.ask.CheckForStamps(); err != nil {
		return 0, 0, 0, err
	}
	for i := 0; i < len(s.view.Partitions) && knownTopic == 0; i++ {
		part := &s.view.Partitions[i]
		if handle := s.client.Topics.Known(part.Topic, part.TopicID); s.ask.IsConfirmed(handle) {
			knownTopic = handle
		}
	}
	if s.ask.Unstampable() || knownTopic == 0 { // a broker that doesn't know the topics will refuse the batches
		return 0, 0, 0, ask.ErrUnstampable
	}
	id, epoch, err = s.ask.ProducerID()
	return id, epoch, knownTopic, err
}

// Look adds what the producers have stamped to the status page. Any goroutine may call it.
func (s *Producers) Look(lines roster.Lines) {
	s.conn.Lock()
	all := slices.Clone(s.all)
	s.conn.Unlock()
	for _, p := range all {
		s.report(p, lines.Add)
	}
}

// report calls f for each partition that a producer has stamped batches for in this session.
func (s *Producers) report(p *pidpool.Producer, f func(roster.Line, roster.Entry)) {
	p.Look(s.client.Link, func(v pidpool.View) {
		w := roster.Entry{Stored: min(v.Stored, dedup.MaxInFlight), Used: s.cfg.Clock.At(v.Used)}
		how := roster.ByStamp
		if v.InFlight {
			w.InFlight = 1
		}
		if v.Keyed {
			how = roster.ByKey
		}
		if w.Stored+w.InFlight > 0 {
			f(roster.Line{Owner: s.client.Owner(), Topic: v.Topic, Partition: v.Index, How: how}, w)
		}
	})
}
