package identity

import (
	"context"
	"fmt"
)

// A Reader does not wait in the middle of a record. It gives up, waits, and tries the record again. So
// its caller can give the record's memory back meanwhile.

// tries is what a Reader keeps from one try of a record to the next.
type tries struct {
	missing       *entry   // the schema that the last try has missed
	awaited       []*entry // those that earlier tries have missed
	unknownBefore int      // avroWalker.unknown before the last try
}

func (r *Reader) beginTry() { r.missing, r.unknownBefore = nil, r.avro.unknown }

// endTry reports whether the try had all the schemas that it needed.
func (r *Reader) endTry() bool {
	if r.missing != nil {
		r.avro.unknown = r.unknownBefore // the next try counts them again
		return false
	}
	r.awaited = nil
	return true
}

// IsWaiting reports whether TryRead has failed because the registry's response has not arrived yet.
func (r *Reader) IsWaiting() bool { return r.missing != nil }

// Await waits for the response that TryRead has missed. Meanwhile the Reader refers to no record.
func (r *Reader) Await(ctx context.Context) error {
	e, earlier := r.missing, r.awaited
	*r = Reader{Registry: r.Registry, Topic: r.Topic, avro: avroWalker{unknown: r.avro.unknown}}
	select {
	case <-e.done:
		r.awaited = append(earlier, e)
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrRegistry, ctx.Err())
	}
}

// awaitScanAvro is scanAvro with as many tries as it needs.
func (r *Reader) awaitScanAvro(ctx context.Context, rec *Record, paths []path) (Why, error) {
	for {
		r.beginTry()
		why, err := r.scanAvro(rec, paths)
		if r.endTry() {
			return why, err
		}
		if err := r.Await(ctx); err != nil {
			return why, err
		}
	}
}

// errNotYet means that the registry's response for a schema has not arrived.
var errNotYet = fmt.Errorf("%w: it has not answered yet", ErrRegistry)

// lookUp returns the registry's result for an id. waited reports whether the current record had to wait
// for it.
func (r *Reader) lookUp(id schemaID) (got loaded, waited bool, err error) {
	if r.missing != nil { // one request at a time
		return loaded{}, false, errNotYet
	}
	for _, e := range r.awaited { // the cache may have lost it already
		if e.id == id {
			got, err = r.Registry.resultOf(e)
			return got, true, err
		}
	}
	got, r.missing, err = r.Registry.schema(id, r.avro.unknown < maxUnknown && !r.avro.knownOnly)
	if r.missing != nil {
		err = errNotYet
	}
	return got, false, err
}
