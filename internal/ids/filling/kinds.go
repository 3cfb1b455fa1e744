package filling

import (
	"context"

	"github.com/oncegate/oncegate/internal/ids/filling/refill"
	"github.com/oncegate/oncegate/internal/ids/originals"
)

// compareKinds corrects the second copies of a chunk that equal an earlier record by their digest. That lacks the kind, so such a
// copy may be a conflict that was put back. If one of the two can't be read, it is no proof of a second writer.
func (r *round) compareKinds(ctx context.Context, c *refill.Chunk) {
	comparer, err := r.IDsBy.Comparison.Comparer()
	if err != nil || !r.IDsBy.Comparison.HasKind() || r.Letters == "" {
		return
	}
	var equal []*refill.ID
	var both []originals.Original // of each: the copy, and then the earlier record
	for i := range c.IDs {
		if id := &c.IDs[i]; id.Likeness == refill.Equal {
			equal = append(equal, id)
			both = append(both, originals.Original{Fingerprint: id.Digest[0], Place: id.Place}, originals.Original{Fingerprint: id.Digest[0], Place: *id.Earlier})
		}
	}
	if len(equal) == 0 {
		return
	}
	finder := originals.Finder{Client: r.filler.kafka.Client, Cluster: r.filler.kafka.Cluster, Bytes: 1 << 20}
	finder.FindMeanings(ctx, &r.IDsBy, comparer.OnlyKind(), both)
	for n, id := range equal {
		later, earlier := both[2*n].Meaning, both[2*n+1].Meaning
		if !later.IsKnown() || later.Kind != 0 && !later.Repeats(earlier) {
			id.Likeness = refill.MayDiffer
		}
	}
}
