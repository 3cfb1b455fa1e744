package lookup

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/ids/originals"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
)

// This file tells a caller whether the original is its own write. Two equal messages get the same acknowledgement, and no entry has
// a header. So each caller puts a value of its own into a header, and the original is read to see whose value it has.

var errOwnerUnknown = errors.New("the id is stored, but its original can't be read to tell whose write it is")

// ownHeader is the header by which a caller knows its own write.
type ownHeader struct {
	comparer identity.Comparer // sees only that header
	meaning  identity.Meaning  // of the caller's message
}

// ownHeaderOf returns nil if a question does not ask whose write is stored.
func ownHeaderOf(ctx context.Context, q Question) (*ownHeader, error) {
	if q.Own == "" {
		return nil, nil
	}
	part := identity.KindHeader.String() + ":" + q.Own
	id, err := identity.Parse(part)
	if err != nil || len(id.Kinds()) != 1 || !id.ReadsHeader(q.Own) {
		return nil, fmt.Errorf("%w: own must be the name of one header, as a rule would take it", ErrInvalid)
	}
	var values [][]byte
	for _, h := range q.Message.Headers {
		if string(h.Name) == q.Own {
			values = append(values, h.Value)
		}
	}
	// Without a value, the question would match each original that lacks the header.
	if len(values) != 1 || len(values[0]) == 0 {
		return nil, fmt.Errorf("%w: own=%[2]s needs exactly one header=%[2]s:VALUE, with a value", ErrInvalid, q.Own)
	}
	own := new(ownHeader)
	if own.comparer, err = (identity.Comparison{Compare: part}).Comparer(); err != nil {
		return nil, err
	}
	own.meaning, err = new(identity.Reader).Meaning(ctx, own.comparer, q.Message)
	return own, err
}

// isOwn reports whether the original at a place has the caller's value in its header. It fails unless it has read that record.
func (a *Asker) isOwn(ctx context.Context, batch *idtable.Batch, own *ownHeader, at ids.Place) (bool, error) {
	found := []originals.Original{{Fingerprint: batch.Records[0].Fingerprint, Place: at}} // a message has one id
	a.Originals.FindMeanings(ctx, &batch.Identity, own.comparer, found)
	if !found[0].IsFound {
		return false, errOwnerUnknown
	}
	return own.meaning.IsKnown() && found[0].Meaning == own.meaning, nil
}
