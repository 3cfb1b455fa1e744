package records

import (
	"context"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// Meanings returns what some records mean, by their indexes in the batch. With nil, it reads all. A record that can't be read has
// no known meaning. Its errors are those of ReadIDs.
func (b *Batch) Meanings(ctx context.Context, id *Identity, c identity.Comparer, indexes []int) ([]identity.Meaning, error) {
	src := source{id: id, scratch: newScratch(id)}
	defer src.release()
	count := len(indexes)
	if indexes == nil {
		count = len(b.records)
	}
	all := make([]identity.Meaning, count)
	for n := 0; n < count; n++ {
		i := n
		if indexes != nil {
			i = indexes[n]
		}
		if !b.fill(&b.records[i], &src.record) {
			continue
		}
		var err error
		all[n], err = src.reader.TryMeaning(c, &src.record)
		if err == nil {
			continue
		}
		if err := src.awaitSchema(ctx, b, err); err != nil {
			return nil, err
		}
		n-- // read the record again
	}
	return all, nil
}
