package wire

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// MinFrame is the length of the shortest request frame: api key, version and correlation
// id.
const MinFrame = 8

// RequestHeader is the header of a request, versions 1 and 2 (flexible,
// KIP-482).
type RequestHeader struct {
	Key, Version  int16
	CorrelationID int32
	ClientID      []byte // nil when null; aliases the frame
	// Len is the length of the header, and so the start of the body. It is −1 if the api
	// key or the version is unknown.
	Len int
}

// ErrShortHeader means that a frame ends within its request header.
var ErrShortHeader = errors.New("the frame ends within its request header")

// ParseRequestHeader reads the header of a request. If its api key or version is unknown,
// only key, version and correlation id are certain, since every header begins with them.
// The client id is then read if there seems to be one. Such a request is passed on, so the
// rest of it never causes an error.
func ParseRequestHeader(frame []byte) (RequestHeader, error) {
	if len(frame) < MinFrame {
		return RequestHeader{}, ErrShortHeader
	}
	r := reader{b: frame}
	h := RequestHeader{Key: r.int16(), Version: r.int16(), CorrelationID: r.int32()}
	if h.Key == int16(kmsg.ControlledShutdown) && h.Version == 0 {
		h.Len = r.at // header v0 has no client id
		return h, nil
	}
	h.ClientID = r.string(false)
	if !known(h.Key, h.Version) {
		h.Len = -1
		return h, nil
	}
	if Flexible(h.Key, h.Version) {
		r.tags(noTag)
	}
	h.Len = r.at
	if r.fault != nil {
		return h, fmt.Errorf("%w (api key %d, version %d)", ErrShortHeader, h.Key, h.Version)
	}
	return h, nil
}

// apis holds what kmsg knows about each api key.
var apis = func() (known [kmsg.MaxKey + 1]api) {
	for key := range known {
		req := kmsg.RequestForKey(int16(key))
		if req == nil {
			continue
		}
		a := api{known: true, max: req.MaxVersion(), flexibleFrom: -1}
		for v := range a.max + 1 {
			req.SetVersion(v)
			if req.IsFlexible() {
				a.flexibleFrom = v
				break
			}
		}
		known[key] = a
	}
	return known
}()

type api struct {
	known        bool
	max          int16
	flexibleFrom int16 // −1 for never
}

// KnownKey reports whether the codec knows the api key.
func KnownKey(key int16) bool { return key >= 0 && int(key) < len(apis) && apis[key].known }

func known(key, version int16) bool {
	return KnownKey(key) && version >= 0 && version <= apis[key].max
}

// Flexible reports whether this version of the api uses tagged fields and compact
// lengths (KIP-482). It is false for unknown keys and versions.
func Flexible(key, version int16) bool {
	return known(key, version) && apis[key].flexibleFrom >= 0 && version >= apis[key].flexibleFrom
}

// FirstOwnCorrelationID is the lowest correlation id of the requests that Oncegate puts between a client's. It is
// far from those that clients begin with, since some services also answer requests with acks=0.
const FirstOwnCorrelationID = 0x4f000000

var ownRequests atomic.Uint32

// OwnCorrelationID returns the correlation id for such a request. It differs from those of the last 16 million, since a proxy
// in front of Kafka may find a response's request by it.
func OwnCorrelationID() int32 { return FirstOwnCorrelationID + int32(ownRequests.Add(1)%(1<<24)) }
