package wire

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// APIKey is one line of the protocol table: what Oncegate does with an API. Clients are
// never offered a version that the upstream doesn't offer. The lowest version is always
// the upstream's.
type APIKey struct {
	Key  int16
	Name string
	// Handling is deduplicated, rewritten or read if Oncegate decodes the messages. It is
	// streamed or passed if it doesn't.
	Handling string
	Min, Max int16 // the versions that Oncegate decodes, or knows if it only passes them on
	Limited  bool  // clients are offered no version above Max
	// Addresses are the response's fields that carry broker addresses.
	Addresses string
}

// Decoded reports whether Oncegate decodes the API's messages.
func (k *APIKey) Decoded() bool { return k.Handling != "streamed" && k.Handling != "passed" }

// Protocol returns the table, with one line for each known api key. Requests with other
// keys are passed on unchanged.
func Protocol() []APIKey {
	var table []APIKey
	for key := range apis {
		if !apis[key].known {
			continue
		}
		line := APIKey{Key: int16(key), Name: kmsg.NameForKey(int16(key)), Handling: "passed", Max: apis[key].max}
		if limit, ok := highest(int16(key)); ok {
			line.Handling, line.Max, line.Limited = "rewritten", min(line.Max, limit), true
		}
		switch kmsg.Key(key) {
		case kmsg.Produce:
			line.Handling, line.Min = "deduplicated", MinProduce
		case kmsg.InitProducerID, kmsg.EndTxn:
			line.Handling = "read"
		case kmsg.Fetch:
			line.Handling = "streamed"
		}
		if a, ok := addressed[kmsg.Key(key)]; ok {
			line.Addresses = a.fields
			if a.from > 0 {
				line.Addresses += fmt.Sprintf(" from v%d", a.from)
			}
			if a.from > line.Max {
				line.Addresses += " (rewritten, but not offered)"
			}
		}
		table = append(table, line)
	}
	return table
}
