package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// Checker is the client id of `oncegate check kafka`. If it asks for the api versions
// (version 0), Oncegate answers by itself, so that the command notices that it has not
// reached Kafka.
const Checker = "oncegate-check"

// oncegateKey is an api key that no broker has: "og".
const oncegateKey = 'o'<<8 | 'g'

// AsksWhoWeAre reports whether a request is the one that Oncegate answers with [WeAreOncegate].
func AsksWhoWeAre(h *RequestHeader) bool {
	return h.Key == int16(kmsg.ApiVersions) && h.Version == 0 && string(h.ClientID) == Checker
}

// WeAreOncegate returns an ApiVersions response that only Oncegate gives.
func WeAreOncegate() kmsg.Response {
	r := kmsg.NewPtrApiVersionsResponse()
	own := kmsg.NewApiVersionsResponseApiKey()
	own.ApiKey = oncegateKey
	r.ApiKeys = append(r.ApiKeys, own)
	return r
}

// IsOncegate reports whether an ApiVersions response is [WeAreOncegate].
func IsOncegate(r *kmsg.ApiVersionsResponse) bool {
	return len(r.ApiKeys) == 1 && r.ApiKeys[0].ApiKey == oncegateKey
}
