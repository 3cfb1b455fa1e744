package wire

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// OfferIdempotence makes an ApiVersions response offer what producers with idempotence need, but no
// transactions. Produce is offered only in the versions that name topics.
func OfferIdempotence(version int16, frame []byte) ([]byte, error) {
	return changeOffer(version, frame, func(r *kmsg.ApiVersionsResponse) {
		r.ApiKeys = slices.DeleteFunc(r.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
			switch kmsg.Key(k.ApiKey) {
			case kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn, kmsg.TxnOffsetCommit:
				return true
			}
			return false
		})
		limitVersions(r, func(key int16) (int16, bool) { return produceTopicIDs - 1, key == int16(kmsg.Produce) })
		ids := kmsg.NewApiVersionsResponseApiKey()
		ids.ApiKey, ids.MaxVersion = int16(kmsg.InitProducerID), 4 // version 5 is only for transactions
		r.ApiKeys = append(r.ApiKeys, ids)
	})
}
