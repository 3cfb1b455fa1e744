package identity

import "testing"

func TestComparedParts(t *testing.T) {
	t.Parallel()
	parts, _ := Of("json:sum+record-key+json:to")
	// The records of a line are equal, and differ from those of all other lines.
	lines := [][]Record{
		{{Value: []byte(`{"sum":1,"to":"a","at":1}`)}, {Value: []byte(`{"at":2, "to":"\u0061", "sum":1}`)}},
		{{Value: []byte(`{"sum":1,"to":"a"}`), Key: []byte("k")}},
		{{Value: []byte(`{"sum":2,"to":"a"}`)}},
		{{Value: []byte(`{"sum":1}`)}, {Value: []byte(`{"sum":1,"to":null}`)}, {Value: []byte(`{"sum":1,"to":""}`)}},
		{{Value: []byte(`{"to":1}`)}},
		{{Value: []byte(`{"to":2}`)}},
		{{Value: []byte(`{"sum":1,"sum":2}`)}},
		{{Value: []byte(`{"sum":1,"sum":3}`)}},
		{{Value: []byte(`text`)}, {Value: []byte(`text`)}},
		{{Value: []byte(`text`), Key: []byte("k")}},
		{{Value: []byte(`other text`)}},
	}
	var r Reader
	lineOf := make(map[string]int)
	for n, line := range lines {
		for i := range line {
			got, err := r.ReadWith(t.Context(), nil, parts, &line[i])
			first, isKnown := lineOf[string(got.Compared.Bytes)]
			if err != nil || isKnown != (i > 0) || isKnown && first != n {
				t.Errorf("%s: known=%t, from line %d; %v", line[i].Value, isKnown, first, err)
			}
			lineOf[string(got.Compared.Bytes)] = n
		}
	}
}

// The registry may know the schema when the record comes again.
func TestAnUnknownSchemaGivesNothingToCompare(t *testing.T) {
	t.Parallel()
	parts, _ := Of("avro:id")
	r := Reader{Registry: registryWith(t, plainSchema)}
	for schema, isKnown := range []bool{true, false} {
		got, err := r.ReadWith(t.Context(), nil, parts, &Record{Value: prefixed(schema, "\x02")})
		if err != nil || (got.Compared.Bytes != nil) != isKnown {
			t.Errorf("schema %d: %+v, %v", schema, got, err)
		}
	}
}
