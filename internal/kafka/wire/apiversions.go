package wire

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// streamedFetch is the newest Fetch version without broker addresses. Its responses may be
// tens of megabytes long, and can be passed on without holding them in memory. Version 16
// only adds the new leader's address to an error (KIP-951); without it, consumers ask for
// metadata.
const streamedFetch = 15

// highest returns the newest version that clients may use of an API whose messages the
// codec must read. ok is false for an API that is only passed on.
func highest(key int16) (version int16, ok bool) {
	switch kmsg.Key(key) {
	case kmsg.Produce:
		return MaxProduce, true
	case kmsg.Fetch:
		return streamedFetch, true
	case kmsg.ApiVersions, kmsg.InitProducerID, kmsg.EndTxn:
		return apis[key].max, true
	}
	if _, ok := addressed[kmsg.Key(key)]; ok {
		return apis[key].max, true
	}
	return 0, false
}

// IntersectApiVersions limits the versions in an upstream's ApiVersions response to those
// that the codec can read. It does so only for the APIs that the codec must read; all
// others, also unknown ones, stay as they are. If no version of an API is left, the API is
// removed.
//
// The lowest versions stay as the upstream offers them. Kafka 4 offers Produce from version
// 0, though it no longer serves it: without that, librdkafka would not compress.
//
// If nothing has to change, it returns the frame itself. If the upstream doesn't know the
// version of the request, its response has format 0 and the error UNSUPPORTED_VERSION
// (KIP-511).
func IntersectApiVersions(version int16, frame []byte) ([]byte, error) {
	if len(frame) < 6 {
		return nil, ErrTruncated
	}
	correlationID := int32(binary.BigEndian.Uint32(frame))
	if int16(binary.BigEndian.Uint16(frame[4:])) == UnsupportedVersion {
		version = 0
	}
	decoded, err := DecodeResponse(int16(kmsg.ApiVersions), version, frame)
	if err != nil {
		return nil, err
	}
	r := decoded.(*kmsg.ApiVersionsResponse)
	if !limitVersions(r, highest) {
		return frame, nil
	}
	return AppendResponse(make([]byte, 0, len(frame)), correlationID, r), nil
}

// IsUnknownApiVersions reports whether a request is ApiVersions in a version that the codec doesn't know. It must get
// [UnsupportedApiVersions], and must not be forwarded. The broker might know the version, and takes only one successful
// ApiVersions before a login. It would close the connection at the client's second attempt.
func IsUnknownApiVersions(h *RequestHeader) bool {
	return h.Key == int16(kmsg.ApiVersions) && !known(h.Key, h.Version)
}

// UnsupportedApiVersions returns the response to an unknown version of ApiVersions. Like a broker's response, it lists only the
// versions of this one API. offered is what the broker has last offered, or nil. It spares the client a second refusal.
func UnsupportedApiVersions(offered []kmsg.ApiVersionsResponseApiKey) *kmsg.ApiVersionsResponse {
	r := kmsg.NewPtrApiVersionsResponse()
	r.ErrorCode = UnsupportedVersion
	self := kmsg.NewApiVersionsResponseApiKey()
	self.ApiKey = int16(kmsg.ApiVersions)
	self.MaxVersion = apis[kmsg.ApiVersions].max
	for _, k := range offered {
		if k.ApiKey == self.ApiKey {
			self.MaxVersion = min(self.MaxVersion, k.MaxVersion)
		}
	}
	r.ApiKeys = append(r.ApiKeys, self)
	return r
}

// limitVersions lowers the offered versions to those that highest returns.
func limitVersions(r *kmsg.ApiVersionsResponse, highest func(key int16) (int16, bool)) (changed bool) {
	for i := range r.ApiKeys {
		k := &r.ApiKeys[i]
		limit, ok := highest(k.ApiKey)
		if !ok || k.MaxVersion <= limit {
			continue
		}
		k.MaxVersion = limit
		changed = true
		if k.ApiKey == int16(kmsg.Produce) && limit < implicitAdds {
			limitTransactions(r)
		}
	}
	r.ApiKeys = slices.DeleteFunc(r.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
		_, ours := highest(k.ApiKey)
		return ours && k.MaxVersion < k.MinVersion
	})
	return changed
}

// implicitAdds is the first Produce version that adds partitions to a transaction by
// itself (KIP-890). A client that sees transaction.version 2 relies on that. So if only
// older versions of Produce are offered, this feature must not be offered either.
const implicitAdds = 12

// limitTransactions limits the feature transaction.version to 1.
func limitTransactions(r *kmsg.ApiVersionsResponse) {
	const feature = "transaction.version"
	for i := range r.SupportedFeatures {
		if f := &r.SupportedFeatures[i]; f.Name == feature {
			f.MinVersion, f.MaxVersion = min(f.MinVersion, 1), min(f.MaxVersion, 1)
		}
	}
	for i := range r.FinalizedFeatures {
		if f := &r.FinalizedFeatures[i]; f.Name == feature {
			f.MinVersionLevel, f.MaxVersionLevel = min(f.MinVersionLevel, 1), min(f.MaxVersionLevel, 1)
		}
	}
}
