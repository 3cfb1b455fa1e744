package ids_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/proxy"
	"github.com/oncegate/oncegate/proxy/ids/idtable"
	. "github.com/oncegate/oncegate/proxy/test/proxytest"
	"github.com/oncegate/oncegate/test/kit/batches"
	"github.com/oncegate/oncegate/test/kit/redis"
)

// A batch with and without ids is in doubt, and not stored. Its retry has further records.
func TestARetryKeepsRecordsWithoutIDsInTheirPlace(t *testing.T) {
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		for _, c := range []struct{ first, retry string }{{"Xa", "Xa"}, {"XaYb", "XaYbZc"}, {"b", "XaYbZc"}, {"ab", "aXb"}} {
			r := start(t)
			r.failOnce("both", Mixed(c.first))
			Expect(t, "the retry", r.write("both", Mixed(c.retry)).Code, 0)
			r.holds(c.retry, "", 0)
		}
	})
}

// Without the right to read, some are stored twice. The last copy of each is in its place.
func TestARetryThatCanNotReadEndsInOrder(t *testing.T) {
	inEachStore(t, func(t *testing.T, start func(*testing.T) loginsRig) {
		for _, c := range []struct{ first, retry string }{{"Xa", "Xa"}, {"XaYb", "XaYbZc"}, {"b", "XaYbZc"}, {"ab", "aXb"}} {
			r := start(t)
			r.failOnce("writer", Mixed(c.first))
			Expect(t, "the retry", r.write("writer", Mixed(c.retry)).Code, 0)
			log := r.valuesOf(0)
			for i := 1; i < len(c.retry); i++ {
				before, at := strings.LastIndexByte(log, c.retry[i-1]), strings.LastIndexByte(log, c.retry[i])
				Expect(t, fmt.Sprintf("%s, then %s: in %s, %c is stored before the next", c.first, c.retry, log, c.retry[i-1]), before >= 0 && before < at, true)
			}
		}
	})
}

// rows returns a request with a record for each word. "k" is a tombstone, "k=v" a value without an id, and "k=v#1"
// one with an id.
func rows(words string) *kmsg.ProduceRequest { return rowsAt(Recent, words) }

// rowsAt is rows for records with a timestamp.
func rowsAt(timestamp int64, words string) *kmsg.ProduceRequest {
	var all []kmsg.Record
	for word := range strings.FieldsSeq(words) {
		row, id, hasID := strings.Cut(word, "#")
		key, value, hasValue := strings.Cut(row, "=")
		r := kmsg.Record{Key: []byte(key)}
		if hasValue {
			r.Value = []byte(value)
		}
		if hasID {
			r.Headers = []kmsg.Header{{Key: "id", Value: []byte(id)}}
		}
		all = append(all, r)
	}
	header := batches.Plain()
	header.FirstTimestamp, header.MaxTimestamp = timestamp, timestamp
	req := ProduceRequest(9, 1, Plain(0, "a", Recent))
	req.Topics[0].Partitions[0].Records = batches.Of(header, all...)
	return req
}

func lastValues(r *Rig, t *testing.T) map[string]string {
	last := make(map[string]string)
	for _, record := range r.ReadLog(t, int(r.Direct(t).End(0))) {
		last[string(record.Key)] = string(record.Value)
	}
	return last
}

// Rows are deleted and written again. One batch gets an error, and its retry is grouped with the next rows.
func TestARetryWithTombstonesDeletesNoLiveRow(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, stored := range []bool{false, true} {
			r, l := NewLyingRig(t, WithCode(InDoubt), ByHeader, store)
			c := r.Dial(t)
			r.FailNext(l, InDoubt, stored)
			Expect(t, "first attempt", c.Produce(rows("o=0#0 a a=1#1"))[0].Code, InDoubt)
			Expect(t, "retry", c.Produce(rows("o=0#0 a a=1#1 b b=2#2 c=3#3 c"))[0].Code, 0)
			Expect(t, fmt.Sprint("last values; stored ", stored), lastValues(r, t), map[string]string{"o": "0", "a": "1", "b": "2", "c": ""})
		}
	})
}

// While the store is down, a value is refused. Its tombstone needs no store, but must not overtake it.
func TestATombstoneWaitsForTheStoreToo(t *testing.T) {
	t.Parallel()
	server := redis.Start(t)
	r := NewRig(t, ByHeader, Sharing(t, server), impatient, NotFilling)
	c := r.Dial(t)
	Expect(t, "with the store", c.Produce(rows("k=1#1"))[0].Code, 0)
	server.Kill()
	Expect(t, "a value is refused", c.Produce(rows("k=2#2"))[0].Code != 0, true)
	Expect(t, "its tombstone is refused", c.Produce(rows("k"))[0].Code != 0, true)
	Expect(t, "a client without ids goes on", r.Dial(t).Produce(rows("other"))[0].Code, 0)
}

// The retry ends with the tombstone in any case, so the value before it is not needed again.
func TestAValueBeforeItsTombstoneIsStoredOnce(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		r := NewRig(t, ByHeader, store)
		for range 2 {
			Expect(t, "code", r.Dial(t).Produce(rows("k=1#1 k"))[0].Code, 0)
		}
		Expect(t, "values", r.Values(t), "1")
		Expect(t, "last value", lastValues(r, t)["k"], "")
	})
}

// A known value comes after one without an id. It is stored again only where the last value counts, or may count.
func TestAValueWithoutAnIDUndoesNoLaterValue(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, c := range []struct{ policy, precaution, values string }{
			{"compact", "", "onon"},
			{"delete", idtable.PrecautionOn, "onon"},
			{"unknown", "", "onon"},
			{"delete", "", "ono"},
		} {
			r := newTopicRig(t, strings.Replace(c.policy, "unknown", "delete", 1), func(cfg *proxy.Config) {
				store(cfg)
				withPrecaution(c.precaution)(cfg)
			})
			if c.policy == "unknown" {
				refuseSettings(r, kerr.InvalidRequest)
			}
			write(t, r, "k=o k=n#1")
			write(t, r, "k=o k=n#1")
			Expect(t, fmt.Sprint("values of ", c), r.Values(t), c.values)
		}
	})
}

// refuseSettings lets the broker refuse to tell the settings of topics, until allow is called.
func refuseSettings(r *Rig, with *kerr.Error) (allow func()) {
	var isAllowed atomic.Bool
	r.Broker.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r.Broker.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		for _, asked := range req.(*kmsg.DescribeConfigsRequest).Resources {
			resp.Resources = append(resp.Resources, kmsg.DescribeConfigsResponseResource{
				ErrorCode: with.Code, ResourceType: asked.ResourceType, ResourceName: asked.ResourceName,
			})
		}
		return resp, nil, !isAllowed.Load()
	})
	return func() { isAllowed.Store(true) }
}

// An ordinary topic has payments, and logins without an id under the same record key. Neither equal logins nor those from
// before Oncegate's start let a payment's repeat through.
func TestEventsWithoutIDsLetNoRepeatThrough(t *testing.T) {
	InBothStores(t, func(t *testing.T, store func(*proxy.Config)) {
		for _, age := range []time.Duration{0, time.Minute} {
			r := newTopicRig(t, "delete", store)
			for _, words := range []string{"k=p#1", "k=l", "k=l", "k=p#1", "k=l k=p#1"} {
				Expect(t, "code", r.Dial(t).Produce(rowsAt(time.Now().Add(-age).UnixMilli(), words))[0].Code, 0)
			}
			Expect(t, fmt.Sprint("values with the age ", age), r.Values(t), "plll")
		}
	})
}
