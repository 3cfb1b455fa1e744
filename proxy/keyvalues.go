package proxy

import (
	"time"

	"github.com/cespare/xxhash/v2"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/dedup/keys"
)

// mostValues is how many record keys otherValues remembers.
const mostValues = 100_000

// countOtherValues counts the records of a stored batch whose record key had another value before.
// They are new messages. But then the record key is not an id, and the user should know.
func (s *session) countOtherValues(kb *keyed) {
	if kb.values == nil {
		return
	}
	n := s.proxy.keys.otherValues(kb)
	s.proxy.stats.OtherValues.Add(uint64(n))
	if n > 0 && s.proxy.valuesLogged.first(int64(xxhash.Sum64String(s.name()))) {
		s.log().Warn("a client sends other values under record keys that are stored already; these messages are stored, too", zap.String("topic", kb.topic), zap.Int("records", n))
	}
}

// otherValues remembers the written values of a batch. It returns how many of them differ
// from the first value of their record key.
func (k *keyStore) otherValues(kb *keyed) (n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.values == nil {
		k.values = keys.NewWindow(mostValues, time.Now().UnixMilli())
	}
	for _, i := range kb.verdict.Write {
		r := kb.values[i]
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
