package records

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/ids"
)

// with returns headers, given as name=value and separated by spaces.
func with(pairs string) (all []kmsg.Header) {
	for pair := range strings.FieldsSeq(pairs) {
		name, value, has := strings.Cut(pair, "=")
		if all = append(all, kmsg.Header{Key: name}); has {
			all[len(all)-1].Value = []byte(value)
		}
	}
	return all
}

// idOf returns the key of one record.
func idOf(t *testing.T, id Identity, key, value []byte, headers string) ids.Record {
	t.Helper()
	all, _ := decode(t, encode(t, kgo.CodecNone, 0, kmsgRecord(0, 0, key, value, with(headers)...))).IDs(&id)
	return all[0]
}

var everyRule = []Identity{{By: ByHeader, Header: "id"}, {By: ByKey}, {By: ByContent}}

// Keys outlive an upgrade. These are the digests of the release fbfb38f.
func TestKeysAreThoseOfEarlierReleases(t *testing.T) {
	t.Parallel()
	for i, want := range []string{
		"[{[56cad1e714ad8e30 c44d8ae4b3d4297a] 56cad1e714ad8e30 88e7} {[56cad1e714ad8e30 c44d8ae4b3d4297a] 56cad1e714ad8e30 6df0}]",
		"[{[b06c9a1b012cf4e8 ab4f85c6e722632] b06c9a1b012cf4e8 0} {[ec29237bd6587939 7e5149a807638272] ec29237bd6587939 0}]",
		"[{[a3a4125974d0e310 6ec33af991eb5683] a3a4125974d0e310 0} {[3f3b27e38c23b014 eb26faa6194ef5df] 3f3b27e38c23b014 0}]",
	} {
		id := everyRule[i]
		id.Scope = "0123456789abcdef"
		a := idOf(t, id, []byte("k"), []byte("v"), "id=1 traceparent=a x-original-url=b")
		b := idOf(t, id, []byte("k"), []byte{}, "id=1")
		got := fmt.Sprintf("[{%x %x %x} {%x %x %x}]", a.ID, a.Fingerprint, a.Sum, b.ID, b.Fingerprint, b.Sum)
		if got != want {
			t.Errorf("%+v: %s", id, got)
		}
	}
}

func TestEachDeliveryHasAKeyOfItsOwn(t *testing.T) {
	t.Parallel()
	for _, id := range everyRule {
		seen := make(map[uint64]string)
		for _, same := range [][]string{
			{"", "traceparent=1", "x-retry=1"},
			{"retry_topic-attempts=2", "traceparent=1 retry_topic-attempts=2"},
			{"retry_topic-attempts=3"},
			{"retry_topic-attempts=2 retry_topic-attempts=3"},
			{"kafka_dlt-original-offset=7 kafka_dlt-original-topic=a", "kafka_dlt-original-topic=a kafka_dlt-original-offset=7"},
			{"kafka_original-offset=7"}, {"x-original-offset=7"}, {"dead-letter-offset=7"}, {"delayed-retry-count=1"},
			{"__connect.errors.offset=7"}, {"__streams.errors.offset=7"},
			{"_watermill_requeuer_retries=1"}, {"_watermill_requeuer_retries=2"}, {"handler_poisoned=pay"}, {"handler_poisoned=ship"}, {"topic_poisoned=a"},
			{"oncegate-again", "oncegate-again="}, {"oncegate-again=1"},
			{"dead-letter-a=bc"}, {"dead-letter-ab=c"},
		} {
			first := idOf(t, id, []byte("k"), []byte("v"), "id=1 "+same[0])
			if other, ok := seen[first.Fingerprint]; ok || first.Fingerprint != first.ID[0] {
				t.Errorf("%+v: %q has the key of %q", id, same[0], other)
			}
			seen[first.Fingerprint] = same[0]
			for _, headers := range same {
				if idOf(t, id, []byte("k"), []byte("v"), headers+" id=1") != first {
					t.Errorf("%+v: %q and %q have different keys", id, headers, same[0])
				}
			}
		}
	}
}

func TestATombstoneIsNoValue(t *testing.T) {
	t.Parallel()
	for _, id := range everyRule {
		for _, headers := range []string{"id=1", "id=1 oncegate-again=1"} {
			tombstone := idOf(t, id, []byte("k"), nil, headers).ID
			for name, other := range map[string]ids.Record{
				"a value":                        idOf(t, id, []byte("k"), []byte("v"), headers),
				"an empty value":                 idOf(t, id, []byte("k"), []byte{}, headers),
				"another record key's tombstone": idOf(t, id, []byte("l"), nil, headers),
			} {
				if other.ID == tombstone {
					t.Errorf("%+v: a tombstone has the key of %s", id, name)
				}
			}
			if idOf(t, id, []byte("k"), nil, headers+" traceparent=1").ID != tombstone {
				t.Errorf("%+v: the repeat of a tombstone has another key", id)
			}
		}
	}
}
