package core

import "github.com/oncegate/oncegate/internal/kafka/produceerr"

// A batch with acks=1 is sent with acks=all, so that it outlives its leader. But Kafka alone would store it while followers are slow
// or missing, and its client may give it up if it gets errors. So it waits only briefly for them, and then goes again under its
// stamp, with the acks that it has asked for.

const (
	// FollowersTimeout is the timeout for the request of a batch that may be lowered, in milliseconds.
	FollowersTimeout = 2000
	// loweredFor is the time after which the followers get another chance. Until then, no batch waits for them.
	loweredFor = 30_000 * millisecond
)

// missesFollowers reports whether a batch may have failed only because its acks are raised.
func (b *batch[R]) missesFollowers() bool {
	if !b.mayLower || b.isLowered || b.progress != failed || b.response.Lost {
		return false
	}
	return produceerr.LacksReplicas(b.response.Code) || produceerr.HasTimedOut(b.response.Code)
}

// lowers reports whether a batch that begins with p goes with acks=1 at once.
func (w *Writer[T, R]) lowers(p *Part[T], now int64) bool { return p.MayLower && now < w.lowersUntil }

// acksOf returns the acks for a batch that begins with p, and is not lowered yet.
func (w *Writer[T, R]) acksOf(p *Part[T], now int64) int16 {
	if w.lowers(p, now) {
		return 1
	}
	return p.Acks
}
