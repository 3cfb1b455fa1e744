package identity

import (
	"context"
	"errors"
	"net/http"

	"github.com/twmb/franz-go/pkg/sr"
)

// errUnusable says that the registry has answered, and has no Avro schema that can be used.
var errUnusable = errors.New("no usable Avro schema")

// loader gets one schema, and those that it refers to.
type loader struct {
	server   *sr.Client
	compiler avroCompiler
	seen     map[sr.SchemaReference]bool
	bytes    int // of their texts; 0 if the registry does not know the id
}

func (l *loader) byID(ctx context.Context, id uint32) (*avroType, error) {
	schema, err := l.server.SchemaByID(ctx, int(id))
	if isUnknown(err) {
		return nil, errUnusable
	}
	return l.add(ctx, &schema, err)
}

// add takes the result of a request.
func (l *loader) add(ctx context.Context, schema *sr.Schema, err error) (*avroType, error) {
	if _, tooLong := errors.AsType[*http.MaxBytesError](err); tooLong {
		l.bytes += mostSchemaBytes
		return nil, errUnusable
	}
	if err != nil {
		return nil, err
	}
	if schema.Schema == "" {
		return nil, errors.New("its answer has no schema; check the URL")
	}
	if l.bytes += len(schema.Schema); l.bytes > mostSchemaBytes || schema.Type != sr.TypeAvro {
		return nil, errUnusable
	}
	for _, ref := range schema.References {
		if ref.Name = ""; l.seen[ref] {
			continue
		}
		if l.seen[ref] = true; len(l.seen) > mostReferences {
			return nil, errUnusable
		}
		other, err := l.server.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), ref.Subject, ref.Version)
		if isUnknown(err) {
			l.bytes = 0 // it may come yet
			return nil, errUnusable
		}
		if _, err := l.add(ctx, &other.Schema, err); err != nil {
			return nil, err
		}
	}
	t, err := l.compiler.add(schema.Schema)
	if err != nil {
		return nil, errUnusable
	}
	return t, nil
}

// isUnknown reports whether the registry itself says that it has no such subject, version or schema.
// Any web server says 404, so the status is not enough.
func isUnknown(err error) bool {
	answer, ok := errors.AsType[*sr.ResponseError](err)
	return ok && answer.StatusCode == http.StatusNotFound && 40401 <= answer.ErrorCode && answer.ErrorCode <= 40403
}
