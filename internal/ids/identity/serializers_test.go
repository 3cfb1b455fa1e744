package identity

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// recorded is what real serializers have written, and what their registry has answered. The programs in
// testdata have made it. Each series has the orders with the ids order-0, order-1 and order-2.
type recorded struct {
	Series []struct {
		Name, Identity string
		Records        []Record
	}
	Answers map[string]struct {
		Status int
		Body   string
	}
}

func readRecorded(t testing.TB, name string) (all recorded) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil || len(all.Series) == 0 {
		t.Fatalf("%s has no records: %v", name, err)
	}
	return all
}

// ServeHTTP gives the recorded answers. Apicurio ignores the subject.
func (r recorded) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	a, ok := r.Answers[req.URL.RequestURI()]
	if !ok {
		query := req.URL.Query()
		query.Del("subject")
		req.URL.RawQuery = query.Encode()
		a, ok = r.Answers[req.URL.RequestURI()]
	}
	if ok {
		answer(a.Status, a.Body)(w, req)
	} else {
		unknown(w, req)
	}
}

func TestRealSerializers(t *testing.T) {
	t.Parallel()
	for file, path := range map[string]string{"confluent.json": "", "connect.json": "", "apicurio2.json": "/apis/ccompat/v7", "apicurio3.json": "/apis/ccompat/v7"} {
		all := readRecorded(t, file)
		server := httptest.NewServer(all)
		defer server.Close()
		registry := connect(t, RegistryConfig{URLs: []string{server.URL + path}})
		for _, s := range all.Series {
			id, _ := Parse(s.Identity)
			r := Reader{Registry: registry, Topic: s.Name}
			for i, rec := range s.Records {
				order := "order-" + string(rune('0'+i))
				format, _, _ := strings.Cut(s.Identity, ":")
				want := map[string]string{"json": "s\x00\x00\x00\x07", "avro": "s\x07", "protobuf": "\x02\x07"}[format] + order
				if what, lack, err := r.Read(t.Context(), id, &rec); err != nil || lack.Why != Found || string(what[4:]) != want {
					t.Errorf("%s, %s: %q has the id %q; %v, %v", file, s.Name, rec.Value, what, lack, err)
					break
				}
				found, err := r.Candidates(t.Context(), &rec)
				if !slices.ContainsFunc(found, func(c Candidate) bool { return c.Part == s.Identity }) {
					t.Errorf("%s, %s: the id is no candidate (%v)", file, s.Name, err)
				}
			}
		}
	}
}

func TestGlueSerializerIsNamed(t *testing.T) {
	t.Parallel()
	registry := knowing(t, plainSchema)
	for _, s := range readRecorded(t, "glue.json").Series {
		if _, why := read(t, registry, s.Identity, s.Records[0]); why != GlueFraming {
			t.Errorf("%s: the id %v", s.Name, why)
		}
	}
}

// With a schema's id in a header, the first bytes of a value are no id.
func TestNoRequestForAValueBehindAHeader(t *testing.T) {
	t.Parallel()
	all := readRecorded(t, "confluent.json")
	registry, _ := handling(t, func(w http.ResponseWriter, req *http.Request) {
		if !slices.Contains(slices.Collect(maps.Keys(all.Answers)), req.URL.Path) {
			t.Errorf("it asks for %s", req.URL)
		}
		all.ServeHTTP(w, req)
	})
	for _, s := range all.Series {
		if s.Name == "avro-header" {
			if _, why := read(t, registry, s.Identity, s.Records[0]); why != Found || !hasPrefix(s.Records[0].Value) {
				t.Errorf("%q: %v", s.Records[0].Value, why)
			}
		}
	}
}
