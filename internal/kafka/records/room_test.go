package records

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncegate/oncegate/dedup/ids"
	"github.com/oncegate/oncegate/internal/ids/identity"
	"github.com/oncegate/oncegate/test/kit/wait"
)

func placesTaken() (taken [len(rooms)]int) {
	for i := range rooms {
		taken[i] = len(rooms[i].places)
	}
	return taken
}

// An open batch has a place in the smallest room that it fits. It does not wait for larger batches.
func TestOpenBatchesHavePlaces(t *testing.T) {
	for _, codec := range allCodecs[1:] {
		var all []*Batch
		for i := len(rooms) - 1; i >= 0; i-- {
			value := bytes.Repeat([]byte("0123456789abcdef"), rooms[i].bytes/16-8)
			b, err := Open(encode(t, codec, 0, kmsgRecord(0, 0, nil, value)))
			var r identity.Record
			if err != nil || !b.Record(0, &r) || !bytes.Equal(r.Value, value) || b.room != &rooms[i] {
				t.Fatalf("codec %d, room %d: %v", codec, i, err)
			}
			all = append(all, b)
		}
		for _, b := range all {
			b.Release()
		}
		if taken := placesTaken(); taken != [len(rooms)]int{} {
			t.Errorf("codec %d: the places %v are still taken", codec, taken)
		}
	}
}

// Batches that wait for the registry hold up neither another batch, nor another topic's schema.
func TestWaitingForASchemaHoldsNobodyUp(t *testing.T) {
	answer := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if strings.HasPrefix(req.URL.Query().Get("subject"), "slow") {
			<-answer
		}
		fmt.Fprintf(w, `{"schema":%q}`, `{"type":"record","name":"R","fields":[{"name":"id","type":"int"}]}`)
	}))
	defer server.Close()
	registry, err := identity.NewRegistry(identity.RegistryConfig{URLs: []string{server.URL}, Timeout: 2 * wait.Limit})
	if err != nil {
		t.Fatal(err)
	}
	defer registry.Close()
	var opened, ended sync.WaitGroup
	read := func(topic string, schema byte) {
		b, err := Open(encode(t, kgo.CodecGzip, 0, kmsgRecord(0, 0, nil, []byte("no id")), kmsgRecord(1, 0, nil, []byte{0, 0, 0, 0, schema, 2})))
		opened.Done()
		if err != nil {
			t.Error(err)
			return
		}
		defer b.Release()
		got, err := b.ReadIDs(t.Context(), &Identity{By: ByParts, Parts: "avro:id", Registry: registry, Topic: topic})
		if err != nil || got.Declared != 1 || len(got.Lacking) != 1 {
			t.Errorf("%s, schema %d: %+v, %v", topic, schema, got, err)
		}
	}
	const waiting = 20
	opened.Add(waiting)
	for n := range byte(waiting) {
		ended.Go(func() { read("slow", n+1) })
	}
	opened.Wait()
	wait.Until(t, "all have left their places", func() bool { return placesTaken() == [len(rooms)]int{} })
	opened.Add(1)
	read("other", 1)
	close(answer)
	ended.Wait()
}

func TestTooManyDeliveryHeaders(t *testing.T) {
	for count, want := range map[int]int{maxHeaders: 1, maxHeaders + 1: 0} {
		headers := append(slices.Repeat([]kmsg.Header{{Key: "oncegate-again"}}, count), kmsg.Header{Key: "id", Value: []byte("1")})
		b := decode(t, encode(t, kgo.CodecNone, 0, kmsgRecord(0, 0, nil, []byte("x"), headers...)))
		if _, declared := b.IDs(&Identity{By: ByHeader, Header: "id"}); declared != want {
			t.Errorf("with %d such headers, %d records have an id", count, declared)
		}
	}
}

func TestDigestOfALargeInput(t *testing.T) {
	d := newDigester([]byte("scope"))
	for _, size := range []int{maxCopied, maxCopied + 1} {
		first, second := []byte("first"), bytes.Repeat([]byte("x"), size)
		sum := sha256.Sum256(slices.Concat(d.scope[:], []byte{byte(ofSequence)}, first, second))
		if d.sum(ofSequence, first, second) != (ids.ID{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}) {
			t.Errorf("%d bytes get another digest", size)
		}
	}
}

// The largest room reuses its buffer, but not that of a batch from Decode.
func TestDecodedBatchKeepsItsRecords(t *testing.T) {
	batchOf := func(letter string) []byte {
		return encode(t, kgo.CodecSnappy, 0, kmsgRecord(0, 0, nil, bytes.Repeat([]byte(letter), mediumBytes+1)))
	}
	kept := decode(t, batchOf("a"))
	next, err := Open(batchOf("b"))
	if err != nil {
		t.Fatal(err)
	}
	defer next.Release()
	var r identity.Record
	if kept.Record(0, &r); bytes.ContainsRune(r.Value, 'b') {
		t.Error("another batch has overwritten it")
	}
}

// Clients write zstd as a stream, without the size of its content.
func TestStreamedZstd(t *testing.T) {
	for _, lines := range []int{100, 1000, 5000, 50_000, 700_000} {
		var text, packed bytes.Buffer
		for n := range lines {
			fmt.Fprintf(&text, `{"id":"payment-%d","currency":"EUR","note":"thank you"}`, n)
		}
		w, _ := zstd.NewWriter(&packed, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest))
		w.Write(text.Bytes()[:1])
		w.Flush()
		w.Write(text.Bytes()[1:])
		w.Close()
		out, err := inflateZstd(nil, packed.Bytes(), maxInflated)
		if text.Len() > maxInflated {
			if err != errInflated {
				t.Errorf("%d bytes: %v", text.Len(), err)
			}
		} else if err != nil || !bytes.Equal(out, text.Bytes()) {
			t.Errorf("%d bytes: got %d, %v", text.Len(), len(out), err)
		}
	}
}
