package identity

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
)

// mostUnknown is how many schema ids one Reader may find unknown. After that it asks the registry no
// more, so that a batch of garbage does not take a request for each record.
const mostUnknown = 16

// scanAvro finds the schema that a record names, and the paths in its value.
func (r *Reader) scanAvro(ctx context.Context, rec *Record, paths []path) (Why, error) {
	if !NamesSchema(rec) {
		return Unreadable, nil
	}
	if r.Registry == nil {
		return Found, fmt.Errorf("%w: avro: needs SCHEMA_REGISTRY_URL", ErrRegistry)
	}
	// A header comes first, as in the deserializers. But a program may copy the headers of its input,
	// and write a prefix.
	why, err := r.scanByHeader(ctx, rec, paths)
	id, body, prefixed := confluentID(rec.Value)
	if err != nil || !prefixed || why != Unreadable && why != ApicurioID {
		return why, err
	}
	if hasLongID(rec.Value) && r.Registry.isApicurio() {
		return r.scanByLongID(ctx, rec.Value, paths)
	}
	why, err = r.scanBy(ctx, id, body, paths)
	if why == UnknownSchema && hasLongID(rec.Value) {
		return ApicurioID, err
	}
	return why, err
}

// scanByHeader returns Unreadable if no header names a schema.
func (r *Reader) scanByHeader(ctx context.Context, rec *Record, paths []path) (Why, error) {
	if id, ok := confluentHeaderID(rec); ok {
		return r.scanBy(ctx, id, rec.Value, paths)
	}
	id, ok := apicurioHeaderID(rec)
	if encoding, _ := rec.header(apicurioEncoding); !ok || string(encoding) == "JSON" {
		return Unreadable, nil
	}
	if !r.Registry.isApicurio() {
		return ApicurioID, nil
	}
	return r.scanBy(ctx, id, rec.Value, paths)
}

// scanByLongID reads a value behind Apicurio's id of 8 bytes. By default, that is a global id in Apicurio 2
// and a content id in Apicurio 3, and the value does not tell which. So both schemas are tried. If both
// fit the value, they must agree on the id.
func (r *Reader) scanByLongID(ctx context.Context, value []byte, paths []path) (Why, error) {
	number, body := binary.BigEndian.Uint32(value[prefixLen:]), value[longPrefixLen:]
	var fitting []*avroType
	failure := UnknownSchema
	for _, kind := range [...]idKind{byNumber, byGlobalID} {
		if r.avro.unknown >= mostUnknown { // the schema that is not asked for may be the right one
			return UnknownSchema, nil
		}
		schema, why, err := r.avroSchema(ctx, schemaID{kind: kind, number: number})
		if err != nil {
			return Found, err
		}
		if schema == nil {
			continue
		}
		switch why = r.avro.scan(schema, body, paths); why {
		case Found:
			fitting = append(fitting, schema)
		case Unreadable:
			failure = why
		default:
			return why, nil
		}
	}
	if len(fitting) == 0 {
		return failure, nil
	}
	first := r.avroFields(fitting[0], body, paths)
	if len(fitting) == 2 && !bytes.Equal(first, r.avroFields(fitting[1], body, paths)) {
		return TwoSchemas, nil
	}
	return Found, nil
}

// avroFields scans a value that fits a schema, and returns all that its paths would add to an id.
func (r *Reader) avroFields(schema *avroType, body []byte, paths []path) []byte {
	r.avro.scan(schema, body, paths)
	start := len(r.out)
	for i := range paths {
		field := r.open()
		why := r.avroField(i)
		r.close(field)
		r.out = append(r.out, byte(why))
	}
	fields := bytes.Clone(r.out[start:])
	r.out = r.out[:start]
	return fields
}

func (r *Reader) scanBy(ctx context.Context, id schemaID, body []byte, paths []path) (Why, error) {
	schema, why, err := r.avroSchema(ctx, id)
	if schema == nil {
		return why, err
	}
	return r.avro.scan(schema, body, paths), nil
}

// avroSchema returns a schema, or why there is none.
func (r *Reader) avroSchema(ctx context.Context, id schemaID) (*avroType, Why, error) {
	w := &r.avro
	if id.kind == byNumber {
		id.topic = r.Topic
	}
	if w.schema != nil && w.schemaID == id {
		return w.schema, Found, nil
	}
	got, asked, err := r.Registry.schema(ctx, id, w.unknown < mostUnknown)
	switch {
	case err != nil:
		return nil, Found, err
	case got.schema != nil:
		w.schema, w.schemaID = got.schema, id
	case asked:
		w.unknown++
	}
	return got.schema, got.why, nil
}
