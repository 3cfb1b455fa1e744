package load

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"slices"

	"github.com/oncegate/oncegate/test/kit/raw"
)

// Order returns an event as JSON, with this id in metadata.id. With a UUID it has 1,000 bytes. It has
// many short fields and its id at the end, which is the most work for a reader.
func Order(id string) []byte {
	return []byte(`{"type":"com.example.shop.order.created","created_at":"2026-03-14T09:26:53.589Z","order":48151623,"currency":"EUR","total":184.85,"gift":false,"coupon":null,` +
		`"customer":{"id":"c-204817","name":"Zoë Müller","email":"zoe.mueller@example.com","address":{"street":"Hauptstraße 12","city":"Köln","zip":"50667","country":"DE"}},` +
		`"items":[{"sku":"KB-0042-BLK","title":"Mechanical keyboard, tenkeyless, black","quantity":1,"price":129.95},` +
		`{"sku":"CB-0007-2M","title":"USB-C cable, braided, 2 m","quantity":2,"price":12.45},{"sku":"MP-0100-XL","title":"Desk mat, 36\" by 16\"","quantity":1,"price":30}],` +
		`"user_agent":"Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/133.0.0.0 Safari/537.36",` +
		`"note":"Please ring twice. If nobody is at home, leave the parcel with the neighbours on the ground floor, or at a shop.",` +
		`"metadata":{"source":"checkout-7d9f8b6c5-x2x4q","traceparent":"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01","id":"` + id + `"}}`)
}

// newOrdersTemplate makes a request with one batch. Each record is an Order, and has an id in the
// header "id" too.
func newOrdersTemplate(topic string, partition, records int, pid int64) (*template, error) {
	t, err := templateOf(raw.Batch{Topic: topic, Partition: int32(partition), PID: pid, Values: slices.Repeat([][]byte{Order(someKey)}, records), ID: someKey}, 1)
	for at := 0; err == nil && len(t.keys) < 2*records; at += len(someKey) {
		at += bytes.Index(t.frame[at:], []byte(someKey))
		t.keys, t.textKeys = append(t.keys, at), true
	}
	return t, err
}

// putText writes a number as 12 characters.
func putText(to []byte, n uint64) {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], n)
	hex.Encode(to, b[2:])
}
