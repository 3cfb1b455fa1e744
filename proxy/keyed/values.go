package keyed

import (
	"time"

	"github.com/oncegate/oncegate/dedup/keys"
)

// mostValues is how many record keys OtherValues remembers.
const mostValues = 100_000

// OtherValues remembers the written values of a batch. It returns how many of them differ
// from the first value of their record key.
func (k *Keys) OtherValues(kb *Batch) (n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.values == nil {
		k.values = keys.NewWindow(mostValues, time.Now().UnixMilli())
	}
	for _, i := range kb.Verdict.Write {
		r := kb.Values[i]
		if r.Key == (keys.Key{}) {
			continue
		}
		if first, ok := k.values.Find(r.Key); !ok {
			k.values.Add(r.Key, keys.Place{Sum: r.Sum})
		} else if first.Sum != r.Sum {
			n++
		}
	}
	return n
}
