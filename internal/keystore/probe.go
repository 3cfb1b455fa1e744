package keystore

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/oncegate/oncegate/dedup/keys"
)

// Probe returns why Oncegate could not use the store. It claims a few random keys, and sets them
// free again. Unlike Open, it does not note since when the store has lost no keys.
func Probe(ctx context.Context, cfg Config) (err error) {
	s := &backend{cfg: cfg}
	if s.near, err = newNear(0); err != nil {
		return err
	}
	s.client = s.newClient(func(ctx context.Context, conn *redis.Conn) error {
		_, err := s.examine(ctx, conn)
		return err
	})
	defer s.client.Close()

	// So many keys reach each node of a usual cluster, and show a node that is taken for a single server.
	b := &Batch{Records: make([]keys.Record, 64), At: time.Now().UnixMilli(), Window: time.Second}
	for i := range b.Records {
		b.Records[i] = keys.Record{Key: keys.Key{rand.Uint64(), rand.Uint64()}, Mark: uint64(i)}
	}
	err = s.Claim(ctx, []*Batch{b})
	s.Free(b) // also after an error: some may have been claimed
	return cmp.Or(err, s.catchUp(ctx))
}
