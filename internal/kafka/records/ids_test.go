package records

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/kafka/wire"
)

// Records have the same id if and only if the declared part of them is equal, whatever codec
// and batch they come in.
func TestIDs(t *testing.T) {
	header := func(name, value string) kmsg.Header { return kmsg.Header{Key: name, Value: []byte(value)} }
	all := [][]byte{
		kmsgRecord(0, 0, []byte("k"), []byte("v"), header("id", "1")),
		kmsgRecord(1, 5, []byte("k"), []byte("v"), header("x-id", "1"), header("id", "2")),
		kmsgRecord(2, 0, []byte("k"), []byte("w"), header("id", "1")),
		kmsgRecord(3, 0, nil, []byte("v"), header("x-id", "1")),
		kmsgRecord(4, 0, []byte{}, []byte("v"), header("id", "")),
		kmsgRecord(5, 0, []byte("kv"), []byte{}, header("id", "9"), header("id", "1")),
		kmsgRecord(6, 0, []byte("k"), nil, kmsg.Header{Key: "id"}),
	}
	for _, c := range []struct {
		id Identity
		// One letter for each record. Equal letters are equal ids, and a dash is none.
		want string
	}{
		{Identity{By: ByHeader, Header: "id"}, "aba--a-"},
		{Identity{By: ByHeader, Header: "Id"}, "-------"},
		{Identity{By: ByKey}, "aab--cd"},
		{Identity{By: ByContent}, "aabcdef"},
	} {
		for _, codec := range allCodecs {
			got, declared := decode(t, encode(t, codec, 1000, all...)).IDs(&c.id)
			letters, seen := "", make(map[ids.ID]rune)
			for _, r := range got {
				if r.ID == (ids.ID{}) {
					letters += "-"
					continue
				}
				if seen[r.ID] == 0 {
					seen[r.ID] = 'a' + rune(len(seen))
				}
				letters += string(seen[r.ID])
			}
			if letters != c.want || declared != len(c.want)-strings.Count(c.want, "-") {
				t.Errorf("%+v, codec %d: %s, want %s", c.id, codec, letters, c.want)
			}
		}
	}
}

// Different topics, headers and kinds of identity never share an id.
func TestIDsOfDifferentScopes(t *testing.T) {
	b := decode(t, encode(t, kgo.CodecNone, 0, kmsgRecord(0, 0, []byte("k"), nil, kmsg.Header{Key: "ab", Value: []byte("k")}, kmsg.Header{Key: "a", Value: []byte("k")})))
	seen := make(map[ids.ID]Identity)
	for _, id := range []Identity{
		{By: ByHeader, Header: "a", Scope: "bc"}, {By: ByHeader, Header: "ab", Scope: "c"}, {By: ByHeader, Header: "a", Scope: "c"}, {By: ByKey, Scope: "c"}, {By: ByContent, Scope: "c"},
	} {
		got, _ := b.IDs(&id)
		if other, ok := seen[got[0].ID]; ok || got[0].ID == (ids.ID{}) {
			t.Errorf("%+v and %+v have one key", id, other)
		}
		seen[got[0].ID] = id
	}
}

// A record without a declared id from a client with a producer id is recognised by its
// sequence. Its mark is the same in the log, where the batch has another producer id.
func TestIDsBySequence(t *testing.T) {
	raw := encode(t, kgo.CodecNone, 0, kmsgRecord(0, 0, nil, []byte("v")), kmsgRecord(1, 0, nil, []byte("v")))
	idsAs := func(producerID int64, epoch int16, first int32) []ids.Record {
		wire.StampBatch(raw, producerID, epoch, first)
		got, _ := decode(t, raw).IDs(&Identity{By: ByHeader, Header: "id", Sequences: true})
		return got
	}
	one := idsAs(7, 0, 1<<31-1)
	if one[0].ID == one[1].ID {
		t.Error("two sequences have one key")
	}
	if next := idsAs(7, 0, 0); next[0] != one[1] {
		t.Error("a record has another key in another batch")
	}
	for _, other := range [][]ids.Record{idsAs(8, 0, 0), idsAs(7, 1, 0), idsAs(-1, -1, -1)} {
		if other[0].ID == one[1].ID || other[0].Fingerprint != one[1].Fingerprint {
			t.Errorf("%v and %v", other[0], one[1])
		}
	}
}
