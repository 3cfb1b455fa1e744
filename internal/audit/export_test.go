package audit

import "context"

// The tests of Topic are outside this package, since their helpers import it.

const MagicAt = magicAt

// ExpectAtOnce makes the first partition seem to end at an offset. No fetch is repeated.
func (t *Topic) ExpectAtOnce(end int64) {
	t.Ranges[0].End, t.Ranges[0].stable, t.retryTimeout = end, end, 0
}

// FirstAnswer returns the batches at the start of the first partition.
func (t *Topic) FirstAnswer(ctx context.Context) ([]byte, error) {
	p, err := t.fetch(ctx, t.Ranges[0], 0, fetchBytes, true)
	if err != nil {
		return nil, err
	}
	return p.RecordBatches, nil
}

// Decode returns what is wrong with a batch of the first partition.
func (t *Topic) Decode(batch []byte) error {
	_, err := (&decoder{r: t.Ranges[0], topic: t.Name, plain: t.decoder}).decode(batch)
	return err
}

// Leader returns the broker that is taken for a partition's leader.
func (t *Topic) Leader(partition int32) int32 { return t.leaders[partition] }
