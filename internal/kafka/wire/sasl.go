package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// OfferSASL makes an ApiVersions response offer the SASL requests that the codec can read.
// What the upstream offers doesn't matter, since clients log in to Oncegate itself.
func OfferSASL(version int16, frame []byte) ([]byte, error) {
	return changeOffer(version, frame, func(r *kmsg.ApiVersionsResponse) {
		for _, key := range []kmsg.Key{kmsg.SASLHandshake, kmsg.SASLAuthenticate} {
			offered := kmsg.NewApiVersionsResponseApiKey()
			offered.ApiKey, offered.MaxVersion = int16(key), apis[key].max
			found := false
			for i := range r.ApiKeys {
				if r.ApiKeys[i].ApiKey == offered.ApiKey {
					r.ApiKeys[i], found = offered, true
				}
			}
			if !found {
				r.ApiKeys = append(r.ApiKeys, offered)
			}
		}
	})
}

// changeOffer changes an ApiVersions response. It leaves a response with
// UNSUPPORTED_VERSION as it is.
func changeOffer(version int16, frame []byte, change func(*kmsg.ApiVersionsResponse)) ([]byte, error) {
	if len(frame) < 6 {
		return nil, ErrTruncated
	}
	correlationID, _ := ResponseCorrelationID(frame)
	if int16(frame[4])<<8|int16(frame[5]) == UnsupportedVersion {
		return frame, nil // it lists only ApiVersions
	}
	decoded, err := DecodeResponse(int16(kmsg.ApiVersions), version, frame)
	if err != nil {
		return nil, err
	}
	r := decoded.(*kmsg.ApiVersionsResponse)
	change(r)
	return AppendResponse(make([]byte, 0, len(frame)), correlationID, r), nil
}
