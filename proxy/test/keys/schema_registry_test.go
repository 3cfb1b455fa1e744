package proxy

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

// A schema id counts within a context, and the registry finds the context by the topic's subject. In
// the default context, this id stands for a schema that is not Avro.
func TestRegistryIsToldTheTopic(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Query().Get("subject") != testTopic+"-value" {
			fmt.Fprint(w, `{"schemaType":"JSON","schema":"{}"}`)
			return
		}
		fmt.Fprintf(w, `{"schema":%q}`, `{"type":"record","name":"Order","fields":[{"name":"id","type":"string"}]}`)
	}))
	t.Cleanup(server.Close)
	r := newRig(t, (&schemas{url: server.URL}).byAvro(t))
	for _, words := range []string{"1:a", "1:a 1:b"} {
		expect(t, words, r.persist(t, valued{words: words}), 0)
	}
	expect(t, "log end", r.direct(t).end(0), 2)
}
