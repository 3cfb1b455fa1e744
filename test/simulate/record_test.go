package simulate

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// In plans, logs and traces, a record is a text: its content. It is "value" or, if there is a record
// key, "key=value". "id#" in front of that stands for the header idHeader.
const idHeader = "id"

// recordOf returns the record with this content.
func recordOf(content string) (r kmsg.Record) {
	if id, rest, has := strings.Cut(content, "#"); has {
		r.Headers, content = []kmsg.Header{{Key: idHeader, Value: []byte(id)}}, rest
	}
	if key, rest, has := strings.Cut(content, "="); has {
		r.Key, content = []byte(key), rest
	}
	r.Value = []byte(content)
	return r
}

// contentOf is the reverse of recordOf.
func contentOf(r *kmsg.Record) string {
	content := string(r.Value)
	if r.Key != nil {
		content = string(r.Key) + "=" + content
	}
	for _, h := range r.Headers {
		content = string(h.Value) + "#" + content
	}
	return content
}
