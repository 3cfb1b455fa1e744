package identity

import "context"

// A schema takes far more memory than its text: about ten times as much when it is compiled, and a
// hundred times as much while that happens. So its size is estimated from the text first.

const (
	maxSchemaObjects = 40_000  // types and fields of a schema with its references
	maxSchemaValues  = 200_000 // all their properties, symbols, aliases and branches
	// smallSchemaBytes is the size up to which several schemas are compiled at a time.
	smallSchemaBytes = 256 << 10
)

// schemaSize is the size of some JSON texts.
type schemaSize struct{ text, objects, values int }

// add counts a text. It need not be valid.
func (s *schemaSize) add(text string) {
	s.text += len(text)
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case c == '\\':
			i++
		case inString:
		case c == '{':
			s.objects++
		case c == ',', c == '[':
			s.values++
		}
	}
}

func (s *schemaSize) isTooLarge() bool {
	return s.text > maxSchemaBytes || s.objects > maxSchemaObjects || s.values > maxSchemaValues
}

// bytes returns about how much memory the compiled schema takes. Within the limits, that is less than
// maxCachedBytes.
func (s *schemaSize) bytes() int { return s.text + 160*s.objects + 24*s.values }

// largeTurn lets only one of a registry's loaders work on a large schema.
type largeTurn struct {
	turns chan struct{} // has an element while a loader has the turn
	has   bool
}

// takeFor waits for the turn if a schema of this size needs it.
func (t *largeTurn) takeFor(ctx context.Context, size *schemaSize) error {
	if t.has || size.bytes() <= smallSchemaBytes {
		return nil
	}
	select {
	case t.turns <- struct{}{}:
		t.has = true
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (t *largeTurn) end() {
	if t.has {
		<-t.turns
	}
}
