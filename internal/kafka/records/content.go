package records

import (
	"github.com/cespare/xxhash/v2"

	"github.com/oncegate/oncegate/dedup/keys"
	"github.com/oncegate/oncegate/internal/ids/compared"
)

// digestContent returns the digest that tells a conflict from a repeat. r is the record that s has just read. Its
// record key and value count, unless the identity names parts that could be read.
//
// The digest need not resist an attack. A client that creates a collision loses only its own record.
func (s *source) digestContent(r *record) (sum uint16, fine keys.Fine) {
	if s.compared.Bytes != nil {
		return 0, compared.Digest(s.compareNames, xxhash.Sum64(s.compared.Bytes), s.id.Exact)
	}
	sum, fine = keys.Exact(xxhash.Sum64(r.content[:r.headers]))
	if !s.id.Exact {
		fine = keys.Fine{}
	}
	return sum, fine
}
