package load

import (
	"encoding/binary"
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Each order is JSON of 1,000 bytes, and no id comes twice in values or headers.
func TestOrders(t *testing.T) {
	tmpl, err := newOrdersTemplate("t", 0, 3, -1)
	if err != nil {
		t.Fatal(err)
	}
	ids := make(map[string]bool)
	for range 2 {
		tmpl.renewKeys()
		_, batches := decode(t, tmpl.frame)
		for left := batches[0].Records; len(left) > 0; {
			length, took := binary.Varint(left)
			var r kmsg.Record
			var order struct{ Metadata struct{ ID string } }
			if err := r.ReadFrom(left[:took+int(length)]); err != nil {
				t.Fatal(err)
			}
			if err := json.Unmarshal(r.Value, &order); err != nil || len(r.Value) != 1000 {
				t.Fatalf("%d bytes, %v", len(r.Value), err)
			}
			ids[order.Metadata.ID], ids[string(r.Headers[0].Value)] = true, true
			left = left[took+int(length):]
		}
	}
	if len(ids) != 2*3*2 {
		t.Errorf("the ids are %v", ids)
	}
}
