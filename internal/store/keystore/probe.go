package keystore

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
)

// Probe returns an error if Oncegate can't use the store. It claims a few random ids, and frees them again.
// Unlike Open, it does not write sinceName. It warns of a store that a crash would empty.
func Probe(ctx context.Context, cfg Config) (err error) {
	s := &backend{cfg: cfg}
	s.near, err = newNear(0)
	if err != nil {
		return err
	}
	s.first = s.newClient(cfg.Cluster, s.onConnectCheckOnly)
	defer s.closeClients()
	if err := s.first.Info(ctx, "server").Err(); err != nil {
		return err
	}
	s.adoptCluster(ctx)

	// With this many ids, each node of a usual cluster gets one.
	b := &Batch{Records: make([]keys.Record, 64), At: time.Now().UnixMilli(), Window: time.Second}
	for i := range b.Records {
		b.Records[i] = keys.Record{Key: keys.Key{rand.Uint64(), rand.Uint64()}, Mark: uint64(i)}
	}
	err = s.Claim(ctx, []*Batch{b})
	s.Free(b) // also after an error: some may have been claimed
	err = cmp.Or(err, s.flushUpdates(ctx))
	for _, refusal := range s.refusals.Range {
		err = cmp.Or(err, refusal.(error))
	}
	if err != nil {
		return err
	}
	return s.checkDurability(ctx)
}
