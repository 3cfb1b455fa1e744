package outcome

import (
	"github.com/oncegate/oncegate/internal/meaning"
)

// A release has exported these names. Oncegate itself uses Receipts.Meaning and Receipts.Settle.

// AboutSequences reports whether an error is about producer ids or sequences. It means nothing
// to a client that has none.
func AboutSequences(code int16) bool { return meaning.OfCode(code).AboutSequences() }

// Taken records that a broker has refused another attempt at a batch's slot with an error about
// sequences.
func (r *Receipts) Taken(b *Batch, code int16) {
	r.Settle(b, meaning.Meaning{Taken: true, Cause: meaning.OfCode(code).Cause})
}
