package ids_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	. "github.com/oncegate/oncegate/proxy/test/proxytest"
)

// A schema id counts within a context, and the registry finds the context by the topic's subject. In
// the default context, this id stands for a schema that is not Avro.
func TestRegistryIsToldTheTopic(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Query().Get("subject") != Topic+"-value" {
			fmt.Fprint(w, `{"schemaType":"JSON","schema":"{}"}`)
			return
		}
		fmt.Fprintf(w, `{"schema":%q}`, `{"type":"record","name":"Order","fields":[{"name":"id","type":"string"}]}`)
	}))
	t.Cleanup(server.Close)
	r := NewRig(t, (&schemas{url: server.URL}).byAvro(t))
	for _, words := range []string{"1:a", "1:a 1:b"} {
		Expect(t, words, persist(r, t, Valued{Words: words}), 0)
	}
	Expect(t, "log end", r.Direct(t).End(0), 2)
}
