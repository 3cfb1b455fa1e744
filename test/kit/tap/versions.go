package tap

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// Ranges has the oldest and the newest version of some requests. A newest version of −1 means none.
type Ranges map[kmsg.Key][2]int16

// PassOffering is Pass for a broker that offers only these versions. Any other ends the connection, and ok is false then.
func (x *Exchange) PassOffering(ranges Ranges) (ok bool) {
	h, _ := wire.ParseRequestHeader(x.Request)
	if r, isLimited := ranges[x.Key]; isLimited && (h.Version < r[0] || h.Version > r[1]) {
		x.Cut()
		return false
	}
	answer := x.Forward()
	resp, _ := wire.DecodeResponse(h.Key, h.Version, answer)
	if offer, isOffer := resp.(*kmsg.ApiVersionsResponse); isOffer {
		for i, k := range offer.ApiKeys {
			if r, isLimited := ranges[kmsg.Key(k.ApiKey)]; isLimited {
				offer.ApiKeys[i].MinVersion, offer.ApiKeys[i].MaxVersion = r[0], r[1]
			}
		}
		offer.ApiKeys = slices.DeleteFunc(offer.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.MaxVersion < 0 })
		answer = wire.AppendResponse(nil, h.CorrelationID, offer)
	}
	x.Answer(answer)
	return true
}
