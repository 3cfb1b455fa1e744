package conflicts

import (
	"context"
	"time"

	"golang.org/x/time/rate"
)

// Conflicts and repeats each have these limits, so that neither crowds out the other. Clouds bill the bytes.
const (
	readsPerSecond = 1
	readsAtOnce    = 32 // after a quiet time
	bytesPerSecond = 48 << 10
	bytesAtOnce    = 2 << 20
)

// budget paces the reads of one kind of samples. A broker sends a whole batch, however little was asked for. So bytes are
// paid afterwards, and the next sample waits for the debt.
type budget struct{ reads, bytes *rate.Limiter }

func newBudget() budget {
	return budget{rate.NewLimiter(readsPerSecond, readsAtOnce), rate.NewLimiter(bytesPerSecond, bytesAtOnce)}
}

// awaitSample waits until a sample may have its first read.
func (b budget) awaitSample(ctx context.Context) error {
	if err := b.bytes.Wait(ctx); err != nil {
		return err
	}
	return b.reads.Wait(ctx)
}

// spareBytes is negative while there is a debt.
func (b budget) spareBytes() int { return int(b.bytes.Tokens()) }

func (b budget) pay(bytes int) {
	for ; bytes > 0; bytes -= bytesAtOnce {
		b.bytes.ReserveN(time.Now(), min(bytes, bytesAtOnce))
	}
}
