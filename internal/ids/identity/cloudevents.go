package identity

import "bytes"

// eventPaths are the attributes of a structured event. The first two are its id.
var eventPaths = []path{{{"source", -1}}, {{"id", -1}}, {{"specversion", -1}}}

// cloudEvent appends an event's source and id. Both modes give the same bytes.
//
// As in the Kafka binding of CloudEvents, the content type tells the mode. Some SDKs leave it out
// in structured mode, so a record without ce_ headers is an event too if its JSON has a specversion.
func (r *Reader) cloudEvent(rec *Record) Why {
	declared := isStructured(rec)
	source, hasSource := rec.header("ce_source")
	id, hasID := rec.header("ce_id")
	if !declared && (hasSource != Missing || hasID != Missing) {
		for _, text := range [...][]byte{source, id} {
			r.out = append(r.out, tagText)
			start := r.open()
			r.out = appendText(r.out, text)
			r.close(start)
		}
		return max(hasSource, hasID)
	}
	why := checkValue(rec.Value)
	if why == Found {
		why = r.event.scan(rec.Value, eventPaths)
	}
	if !declared && (why != Found || r.event.found[2] == nil) {
		return Missing
	}
	for i := 0; i < 2 && why == Found; i++ {
		why = r.jsonField(&r.event, i)
	}
	return why
}

// isStructured reports whether the content type says that the value is a whole event.
func isStructured(rec *Record) bool {
	const prefix = "application/cloudevents"
	for i := len(rec.Headers) - 1; i >= 0; i-- {
		if h := &rec.Headers[i]; bytes.EqualFold(h.Name, []byte("content-type")) {
			value := bytes.TrimLeft(h.Value, ` "`) // Spring writes it as a JSON string
			return len(value) >= len(prefix) && bytes.EqualFold(value[:len(prefix)], []byte(prefix))
		}
	}
	return false
}
