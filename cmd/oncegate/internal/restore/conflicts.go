package restore

import (
	"context"
	"hash/maphash"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/records"
)

// This file compares messages as the topic's rule does.

// readCompared sets message.compared for some records. If only conflicts are put back, that is also their id.
func (j *Job) readCompared(ctx context.Context, all []identity.Record, read []message) error {
	if j.Rule == nil {
		return nil
	}
	got, err := records.Assemble(all).ReadKeys(ctx, j.Rule)
	if err != nil {
		return err
	}
	plain, err := withoutAgain(ctx, j.Rule, all, got.Records)
	if err != nil {
		return err
	}
	j.seen |= got.Compared
	compare, err := identity.Of(j.Rule.Compare)
	if err != nil {
		return err
	}
	reader := identity.Reader{Registry: j.Rule.Registry, Topic: j.Rule.Topic}
	for i, r := range plain {
		if r.Key == (keys.Key{}) {
			continue
		}
		byValue, err := reader.ReadByValue(ctx, compare, &all[i])
		if err != nil {
			return err
		}
		if byValue.Bytes == nil { // the registry can't explain its value
			continue
		}
		m := &read[i]
		m.values = maphash.Bytes(seed, byValue.Bytes)
		m.compared = [2]uint64{r.Key[0], r.Key[1] ^ m.values}
		m.spelling = r.Key[1] ^ maphash.Comparable(seed, r.Fine)
		if j.OnlyConflicts {
			m.id, m.ruleIDs = m.compared, [][2]uint64{got.Records[i].Key}
		}
	}
	return nil
}

// UnseenParts returns the parts of the rule's compare= that no message has. They are equal in all messages.
func (j *Job) UnseenParts() ([]string, error) {
	parts, err := identity.Of(j.Rule.Compare)
	if err != nil {
		return nil, err
	}
	return parts.Without(j.seen), nil
}
