package core

import "github.com/oncegate/oncegate/dedup/produceerr"

// A batch with acks=1 is sent with acks=all, so that it outlives its leader. But Kafka alone would store it while followers are slow
// or missing, and its client may give it up if it gets errors. So it waits only briefly for them, and then goes again under its
// stamp, with the acks that it has asked for. So do later batches, for as long as the caller sets Writer.FollowersLag.

// FollowersTimeout is the timeout for the request of a batch that may be lowered, in milliseconds.
const FollowersTimeout = 2000

// missesFollowers reports whether a batch may have failed only because its acks are raised.
func (w *Writer[T, R]) missesFollowers(b *batch[R]) bool {
	if !w.FollowersLag || !b.mayLower || b.isLowered || b.progress != failed || b.response.Lost {
		return false
	}
	return produceerr.BlamesFollowers(b.response.Code)
}

// acksOf returns the acks for the next attempt of a batch that begins with p.
func (w *Writer[T, R]) acksOf(p *Part[T]) int16 {
	if p.MayLower && w.FollowersLag {
		return 1
	}
	return p.Acks
}
