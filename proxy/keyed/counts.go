package keyed

import (
	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/records"
	"github.com/oncegate/oncegate/proxy/stats"
)

// Name returns the name under which the rule's records are counted.
func (r *Rule) Name() stats.RuleName {
	name := stats.RuleName{Topics: r.Topics}
	switch r.By {
	case records.ByHeader:
		name.Kind, name.Rest = "header:", r.Header
	case records.ByKey:
		name.Kind = "key"
	case records.ByContent:
		name.Kind = "content"
	default:
		name.Rest = r.Identity([16]byte{}).Parts
	}
	return name
}

// RepeatOf compares record i of a batch with the stored record that has its key.
func (k *Keys) RepeatOf(kb *Batch, i int) keys.Repeat {
	k.mu.Lock()
	defer k.mu.Unlock()
	r := &kb.Records[i]
	at, stored := kb.Table.Place(r.Key)
	if !stored { // it is forgotten already
		at = keys.Place{Partition: kb.Producer.Partition, Offset: -1}
	}
	return keys.Repeat{Index: i, Original: at, Conflicts: r.Differs(at)}
}
