package identity

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// maxUnknown is how often one Reader may look up an unknown schema id. After that it stops asking the
// registry, so that a batch of garbage does not cause a request for each record.
const maxUnknown = 16

// scanAvro finds the schema that a record names, and the paths in its value.
func (r *Reader) scanAvro(rec *Record, paths []path) (Why, error) {
	if !NamesSchema(rec) {
		return Unreadable, nil
	}
	if r.Registry == nil {
		return Found, fmt.Errorf("%w: avro: needs SCHEMA_REGISTRY_URL", ErrRegistry)
	}
	// A program may copy the headers of its input, and write a prefix. And a value whose schema is
	// named in a header may begin like a prefix by chance. So both are tried.
	why, err := r.scanByHeader(rec, paths)
	id, _, prefixed := confluentID(rec.Value)
	fits := err == nil && why == Found
	switch {
	case !prefixed, fits && id.number >= unlikelyNumber:
		return why, err
	case fits:
		return r.compareWithPrefix(rec, paths)
	}
	other, otherErr := r.scanByPrefix(rec.Value, paths)
	if other == Found || why == Unreadable || why == ApicurioID {
		return other, otherErr
	}
	return why, err
}

// Registries count their schemas from 1, or from 100,001. If a header's schema fits a value, and
// the value's first bytes give a number of at least unlikelyNumber, these bytes are data and not a
// prefix. Many values begin like that: with a null, and then a string.
const unlikelyNumber = 1 << 24

// compareWithPrefix is for a record that has just been scanned by its header. If its prefix names a schema
// that fits too, both must agree on the id.
//
// With some schemas, each value begins like a different prefix. Once the registry has reported
// maxUnknown of these as unknown, for one topic and header schema, only the schemas that are
// already known compete with the header.
func (r *Reader) compareWithPrefix(rec *Record, paths []path) (Why, error) {
	w := &r.avro
	ofHeader, unknown := w.schema, w.unknown
	fields := r.avroFields(ofHeader, rec.Value, paths)
	source := w.schemaID
	source.topic = r.Topic
	settled := r.Registry.falsePrefixes.of(source) >= maxUnknown
	w.knownOnly = settled
	why, err := r.scanByPrefix(rec.Value, paths)
	w.knownOnly = false
	if w.unknown > unknown && (why == UnknownSchema || why == ApicurioID) {
		for range w.unknown - unknown {
			r.Registry.falsePrefixes.add(source)
		}
		w.unknown = unknown
	}
	switch {
	case err != nil:
		return Found, err
	case why == Found && bytes.Equal(fields, r.scannedFields(paths)):
		return Found, nil
	case why == Unreadable, why == ApicurioID, why == UnknownSchema && (settled || unknown < maxUnknown):
		return r.scanValue(ofHeader, rec.Value, paths), nil
	}
	return HeaderOrPrefix, nil
}

// scanByPrefix reads a value that begins with one of the prefixes.
func (r *Reader) scanByPrefix(value []byte, paths []path) (Why, error) {
	id, body, _ := confluentID(value)
	if hasLongID(value) && r.Registry.isApicurio() {
		return r.scanByLongID(value, paths)
	}
	why, err := r.scanBy(id, body, paths)
	if why == UnknownSchema && hasLongID(value) {
		return ApicurioID, err
	}
	return why, err
}

// scanByHeader returns Unreadable if no header names a schema.
func (r *Reader) scanByHeader(rec *Record, paths []path) (Why, error) {
	if id, ok := confluentHeaderID(rec); ok {
		return r.scanBy(id, rec.Value, paths)
	}
	id, ok := apicurioHeaderID(rec)
	if encoding, _ := rec.header(apicurioEncoding); !ok || string(encoding) == "JSON" {
		return Unreadable, nil
	}
	if !r.Registry.isApicurio() {
		return ApicurioID, nil
	}
	return r.scanBy(id, rec.Value, paths)
}

// scanByLongID reads a value after Apicurio's 8-byte schema id. By default, that is a global id in
// Apicurio 2 and a content id in Apicurio 3, and the value does not tell which. So both schemas are
// tried. If both fit the value, they must agree on the id.
func (r *Reader) scanByLongID(value []byte, paths []path) (Why, error) {
	number, body := binary.BigEndian.Uint32(value[prefixLen:]), value[longPrefixLen:]
	var fitting []*avroType
	failure := UnknownSchema
	for _, kind := range [...]idKind{byNumber, byGlobalID} {
		if r.avro.unknown >= maxUnknown { // the schema that is not looked up may be the right one
			return UnknownSchema, nil
		}
		schema, why, err := r.avroSchema(schemaID{kind: kind, number: number})
		if err != nil {
			return Found, err
		}
		if why == RefusedID || why == HiddenSchema { // that schema may be the right one
			return why, nil
		}
		if schema == nil {
			continue
		}
		why = r.scanValue(schema, body, paths)
		switch why {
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
	// Both schemas fit the value. If they give different ids, a guess could skip a new message, so it gets none.
	if len(fitting) == 2 && !bytes.Equal(first, r.avroFields(fitting[1], body, paths)) {
		return TwoSchemas, nil
	}
	return Found, nil
}

// avroFields scans a value that fits a schema, and returns all that its paths would add to an id.
func (r *Reader) avroFields(schema *avroType, body []byte, paths []path) []byte {
	r.scanValue(schema, body, paths)
	return r.scannedFields(paths)
}

// scannedFields returns all that the paths of the last scan would add to an id.
func (r *Reader) scannedFields(paths []path) []byte {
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

func (r *Reader) scanBy(id schemaID, body []byte, paths []path) (Why, error) {
	schema, why, err := r.avroSchema(id)
	if schema == nil {
		return why, err
	}
	return r.scanValue(schema, body, paths), nil
}

// scanValue scans a value with its schema, or with the schema's rival. If both fit, they must agree on the id.
func (r *Reader) scanValue(schema *avroType, body []byte, paths []path) Why {
	w := &r.avro
	if schema.rival == nil {
		return w.scan(schema, body, paths)
	}
	var ofRival []byte
	rivalFits := w.scan(schema.rival, body, paths) == Found
	if rivalFits {
		ofRival = r.scannedFields(paths)
	}
	fits := w.scan(schema, body, paths) == Found
	switch {
	case fits && (!rivalFits || bytes.Equal(ofRival, r.scannedFields(paths))):
		return Found
	case !fits && rivalFits:
		return w.scan(schema.rival, body, paths)
	}
	return TwoVersions
}

// avroSchema returns a schema, or why there is none.
func (r *Reader) avroSchema(id schemaID) (*avroType, Why, error) {
	w := &r.avro
	if id.kind == byNumber {
		id.topic = r.Topic
	}
	if w.schema != nil && w.schemaID == id {
		return w.schema, Found, nil
	}
	got, waited, err := r.lookUp(id)
	switch {
	case err != nil:
		return nil, Found, err
	case got.schema != nil:
		w.schema, w.schemaID = got.schema, id
	case waited:
		w.unknown += 1 + got.again
	}
	return got.schema, got.why, nil
}
