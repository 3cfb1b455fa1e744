package scan

import (
	"context"
	"slices"

	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/internal/kafka/records"
)

// This file counts new deliveries. A rule stores them, but they are duplicates if a program has only copied their headers
// from its input.

// groupDeliveries takes the first half of each id's digest from the record without its delivery headers. So the deliveries
// of a message are neighbours after sorting, and counting them needs no memory. The second half still tells them apart.
func (k *idCheck) groupDeliveries(ctx context.Context, all []identity.Record, ids *records.Identified) error {
	isSigned := func(r identity.Record) bool { return slices.ContainsFunc(r.Headers, k.isSign) }
	if !slices.ContainsFunc(all, isSigned) {
		return nil
	}
	k.hasSigns = true
	withoutSigns := slices.Clone(all)
	for i := range withoutSigns {
		withoutSigns[i].Headers = slices.DeleteFunc(slices.Clone(all[i].Headers), k.isSign)
	}
	bare, err := records.Assemble(withoutSigns).ReadIDs(ctx, &k.id)
	if err != nil {
		return err
	}
	for i := range ids.Records {
		ids.Records[i].ID[0] = bare.Records[i].ID[0]
	}
	return nil
}

// isSign reports whether a header is a delivery header, and not one that the identity names.
func (k *idCheck) isSign(h identity.Header) bool {
	name := string(h.Name)
	return k.id.Deliveries.Has(name) && name != k.id.Header && (k.parts == nil || !k.parts.ReadsHeader(name))
}

// countDelivery takes the digests in sorted order.
func (k *idCheck) countDelivery(d *digest) {
	k.NewDeliveries += count(k.hasSigns && d.high == k.previous.high && d.low != k.previous.low)
	k.previous = *d
}
