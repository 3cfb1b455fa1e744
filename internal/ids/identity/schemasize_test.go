package identity

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// wideSchema returns a schema with an id, and more fields that take no bytes in a value.
func wideSchema(more int) string {
	fields := []string{field("id", `"int"`)}
	for i := range more {
		fields = append(fields, field(fmt.Sprint("f", i), `"null"`))
	}
	return record("R", strings.Join(fields, ","))
}

func TestSchemaWithTooManyFields(t *testing.T) {
	t.Parallel()
	r := Reader{Registry: registryWith(t, wideSchema(maxSchemaObjects))}
	id, _ := Parse("avro:id")
	if _, lack, err := r.Read(t.Context(), id, &Record{Value: []byte{0, 0, 0, 0, 1, 2}}); lack.Why != UnusableSchema {
		t.Errorf("got %v, %v", lack, err)
	}
}

// The cache's limit holds only if a schema takes no more than it counts for.
func TestCompiledSchemaFitsItsEstimate(t *testing.T) {
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	text := wideSchema(10_000)
	var size schemaSize
	size.add(text)
	before := heap()
	schema, err := new(avroCompiler).add(text)
	if took := heap() - before; err != nil || took > size.bytes() {
		t.Errorf("it takes %d bytes, and counts for %d: %v", took, size.bytes(), err)
	}
	runtime.KeepAlive(schema)
	runtime.KeepAlive(text)
	if largest := (schemaSize{maxSchemaBytes, maxSchemaObjects, maxSchemaValues}); largest.bytes() > maxCachedBytes {
		t.Error("the largest schema does not fit into the cache")
	}
}

func TestOnlyLargeSchemasTakeTurns(t *testing.T) {
	t.Parallel()
	taken := make(chan struct{}, 1)
	taken <- struct{}{}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for fields, want := range map[int]error{100: nil, 10_000: context.Canceled} {
		_, err := newLoader(nil, &largeTurn{turns: taken}).add(ended, &schemaResponse{Text: wideSchema(fields)})
		if !errors.Is(err, want) {
			t.Errorf("%d fields: %v", fields, err)
		}
	}
}

func TestAliasesInAnyOrder(t *testing.T) {
	t.Parallel()
	schema, err := new(avroCompiler).add(record("R", `{"name":"n","type":"int","aliases":["z","id","m","a"]}`))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"n": true, "z": true, "id": true, "m": true, "a": true, "b": false} {
		if schema.fields[0].isCalled(name) != want {
			t.Errorf("%s: want %t", name, want)
		}
	}
}
