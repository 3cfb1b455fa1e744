package deadletter

import (
	"reflect"
	"testing"

	"github.com/oncegate/oncegate/internal/ids/identity"
)

// A letter of a letter has the added headers twice. Null and empty stay apart.
func TestUnwrapUndoesWrap(t *testing.T) {
	l := Letter{Topic: "orders", Partition: 3, Rule: "ord* json:id", FirstPartition: 1, FirstOffset: -1, IsFlagged: true,
		Record: identity.Record{Key: []byte{}, Timestamp: -1, Headers: []identity.Header{{Name: []byte("null")}, {Name: []byte{}, Value: []byte{}}}}}
	for range 2 {
		wrapped := l.wrap()
		if got, ok := Unwrap(wrapped); !ok || !reflect.DeepEqual(got, l) {
			t.Errorf("got %+v, want %+v", got, l)
		}
		l.Record = wrapped
	}
	damaged := l.wrap()
	damaged.Headers[len(damaged.Headers)-2].Value = []byte("x")
	for _, r := range []identity.Record{{}, {Headers: make([]identity.Header, 9)}, damaged} {
		if _, ok := Unwrap(r); ok {
			t.Errorf("%+v counts as a letter", r)
		}
	}
}
