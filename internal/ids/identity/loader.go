package identity

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// loaded is the registry's result for one schema id.
type loaded struct {
	schema *avroType // nil if there is none
	why    Why       // why there is none
	bytes  int       // its memory; 0 if the schema may still be registered
	digest digest    // of its texts
	reach  reach     // only for a schema in reserve
	again  int       // how often it was requested again in vain; see loadNew
}

// digest stands for the texts of a schema and of those that it refers to.
type digest [sha256.Size]byte

func (d digest) with(text string) digest { return sha256.Sum256(append(d[:], text...)) }

// schemaResponse is a schema as Confluent's API returns it.
type schemaResponse struct {
	Subject    string      `json:"subject"` // older registries don't return it
	Type       string      `json:"schemaType"`
	Text       string      `json:"schema"`
	References []reference `json:"references"`
}

type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

var (
	errUnknown  = errors.New("no such schema")
	errHidden   = errors.New("the topic's subject is forbidden")
	errUnusable = errors.New("no usable Avro schema")
)

// loader gets one schema, and those that it refers to.
type loader struct {
	server   *server
	compiler avroCompiler
	seen     map[reference]bool   // without their names
	followed map[string]reference // by their names
	size     schemaSize
	turn     *largeTurn
	digest   digest

	backward    bool // it follows a schema's last reference first
	twoVersions bool // it has skipped a second version of a type
}

func newLoader(s *server, turn *largeTurn) *loader {
	return &loader{server: s, turn: turn, seen: make(map[reference]bool), followed: make(map[string]reference)}
}

// loadFrom requests a schema from a server. An error means that the server gave no usable response.
func loadFrom(ctx context.Context, s *server, id schemaID, largeTurns chan struct{}) (loaded, error) {
	l := newLoader(s, &largeTurn{turns: largeTurns})
	defer l.turn.end()
	schema, err := l.byID(ctx, id)
	var topics reach
	if id.kind == inReserve && err == nil {
		topics, err = s.reachOf(ctx, id.number)
	}
	switch {
	case errors.Is(err, errUnknown), isUnknown(err):
		return loaded{why: UnknownSchema}, nil
	case errors.Is(err, errHidden), isHidden(err):
		return loaded{why: HiddenSchema}, nil
	case id.kind != byNumber && isPermanent(err):
		return loaded{why: RefusedID}, nil
	case errors.Is(err, errUnusable), errors.Is(err, errTooLong):
		return loaded{why: UnusableSchema, bytes: max(1, l.size.bytes())}, nil
	}
	return loaded{schema: schema, bytes: min(l.size.bytes(), maxCachedBytes-entryBytes), digest: l.digest, reach: topics}, err
}

func (l *loader) byID(ctx context.Context, id schemaID) (*avroType, error) {
	switch id.kind {
	case byGUID:
		return l.byGUID(ctx, id.guid)
	case byGlobalID:
		return l.byGlobalID(ctx, id.number)
	}
	return l.byNumber(ctx, id.number, id.topic)
}

// byNumber sends the topic's subject with the number, as Confluent's deserializers do. The registry
// then looks for that subject in all its contexts, before it falls back to the default context.
func (l *loader) byNumber(ctx context.Context, number uint32, topic string) (*avroType, error) {
	path, query := fmt.Sprint("/schemas/ids/", number), url.Values{}
	if topic != "" {
		query.Set("subject", topic+"-value")
	}
	schema, err := l.server.describe(ctx, path, query)
	if topic != "" && isPermanent(err) {
		schema, err = l.withoutSubject(ctx, path, err)
		query = url.Values{}
	}
	if err != nil {
		return nil, err
	}
	return l.whole(ctx, &schema, path, query)
}

// withoutSubject repeats a request without the topic's subject, after it was refused with it.
// Producers can name subjects after their records, and a retry topic has the schemas of another
// topic.
func (l *loader) withoutSubject(ctx context.Context, path string, refused error) (schemaResponse, error) {
	schema, err := l.server.describe(ctx, path, nil)
	if err != nil || isUnknown(refused) || strings.Contains(l.server.url, "/contexts/") {
		return schema, err
	}
	ofATopic := strings.HasSuffix(schema.Subject, "-value") || strings.HasSuffix(schema.Subject, "-key")
	if !ofATopic && !isHidden(refused) {
		return schema, nil
	}
	// The forbidden subject may be in another context, where the number stands for another schema.
	return schema, l.server.checkOneContext(ctx)
}

// checkOneContext returns errHidden if the registry may have other contexts than the default one.
// It never returns a temporary error, so no batch waits for this list: a gateway may never let the
// request through.
func (s *server) checkOneContext(ctx context.Context) error {
	body, err := s.get(ctx, s.url+"/contexts", confluentJSON)
	if isNoSuchPath(err) {
		return nil
	}
	var names []string
	if err != nil || json.Unmarshal(body, &names) != nil || len(names) != 1 || names[0] != "." {
		return errHidden
	}
	return nil
}

func (l *loader) byGUID(ctx context.Context, g [16]byte) (*avroType, error) {
	path := fmt.Sprintf("/schemas/guids/%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
	schema, err := l.server.describe(ctx, path, nil)
	if refusalIn(err).status == http.StatusNotFound { // most registries have no GUIDs
		return nil, errUnknown
	}
	if err != nil {
		return nil, err
	}
	return l.whole(ctx, &schema, path, url.Values{})
}

// byGlobalID asks Apicurio's own API. Apicurio 2 has only its older version.
func (l *loader) byGlobalID(ctx context.Context, number uint32) (_ *avroType, err error) {
	for _, path := range []string{"/registry/v3/ids/globalIds/%d?references=DEREFERENCE", "/registry/v2/ids/globalIds/%d?dereference=true"} {
		var text []byte
		text, err = l.server.get(ctx, l.server.apicurio+fmt.Sprintf(path, number), "*/*")
		r := refusalIn(err)
		switch {
		case err == nil:
			return l.add(ctx, &schemaResponse{Text: string(text)})
		case !isPermanent(err):
			return nil, err
		case r.Name == "ArtifactNotFoundException", r.Name == "VersionNotFoundException":
			return nil, errUnknown
		}
	}
	return nil, err
}

// whole compiles the schema from a response. If the schema refers to others, it asks the registry
// to resolve them. Only the registry knows Apicurio's group of a reference, or its context if the
// id is a GUID.
func (l *loader) whole(ctx context.Context, schema *schemaResponse, path string, query url.Values) (*avroType, error) {
	if len(schema.References) == 0 || !schema.isAvro() {
		return l.add(ctx, schema)
	}
	query.Set("format", "resolved")
	resolved, err := l.server.describe(ctx, path, query)
	if err != nil && refusalIn(err).status == 0 {
		return nil, err
	}
	alone := newLoader(l.server, l.turn)
	t, err := alone.add(ctx, &schemaResponse{Text: resolved.Text})
	if err == nil {
		l.size, l.digest = alone.size, alone.digest
		return l.withRival(ctx, t, schema)
	}
	t, err = l.add(ctx, schema) // not every registry can do that
	if err != nil || !l.twoVersions {
		return t, err
	}
	return l.withRival(ctx, t, schema)
}

// withRival returns t with a rival if its schema refers to two versions of one type. t has the
// first version, as in Confluent's registry and its Java serializer. The rival has the last
// version, as in Confluent's Python serializer.
func (l *loader) withRival(ctx context.Context, t *avroType, schema *schemaResponse) (*avroType, error) {
	other := newLoader(l.server, l.turn)
	other.backward = true
	rival, err := other.add(ctx, schema)
	switch {
	case isPermanent(err), errors.Is(err, errUnusable), errors.Is(err, errTooLong): // only the registry can resolve it
		return t, nil
	case err != nil:
		return nil, err
	case !other.twoVersions:
		return t, nil
	}
	l.size = schemaSize{l.size.text + other.size.text, l.size.objects + other.size.objects, l.size.values + other.size.values}
	l.digest = l.digest.with(string(other.digest[:]))
	both := *t
	both.rival = rival
	return &both, nil
}

// add compiles a schema, after those that it refers to.
func (l *loader) add(ctx context.Context, schema *schemaResponse) (*avroType, error) {
	l.size.add(schema.Text)
	if l.size.isTooLarge() || !schema.isAvro() {
		return nil, errUnusable
	}
	if err := l.turn.takeFor(ctx, &l.size); err != nil {
		return nil, err
	}
	references := slices.All(schema.References)
	if l.backward {
		references = slices.Backward(schema.References)
	}
	for _, ref := range references {
		ref.Subject = qualified(ref.Subject, schema.Subject)
		unnamed := reference{Subject: ref.Subject, Version: ref.Version}
		if l.seen[unnamed] {
			continue
		}
		if l.hasOtherVersion(ref) {
			l.twoVersions = true
			continue
		}
		l.seen[unnamed] = true
		l.followed[ref.Name] = ref
		if len(l.seen) > maxReferences {
			return nil, errUnusable
		}
		other, err := l.server.describe(ctx, fmt.Sprint("/subjects/", url.PathEscape(ref.Subject), "/versions/", ref.Version), url.Values{"deleted": {"true"}})
		if err != nil {
			return nil, err
		}
		if _, err := l.add(ctx, &other); err != nil {
			return nil, err
		}
	}
	l.digest = l.digest.with(schema.Text)
	t, err := l.compiler.add(schema.Text)
	if err != nil {
		return nil, errUnusable
	}
	return t, nil
}

// hasOtherVersion reports whether the type of a new reference has been added already.
func (l *loader) hasOtherVersion(ref reference) bool {
	earlier, named := l.followed[ref.Name]
	return named && (earlier.Subject == ref.Subject || l.compiler.defines(ref.Name))
}

// qualified puts a subject into the context of another one, unless it names its own. A subject in a context
// is written :.CONTEXT:NAME.
func qualified(subject, other string) string {
	if !strings.HasPrefix(other, ":.") || strings.HasPrefix(subject, ":.") {
		return subject
	}
	name, _, _ := strings.Cut(other[1:], ":")
	return ":" + name + ":" + subject
}

func (d *schemaResponse) isAvro() bool { return d.Type == "" || strings.EqualFold(d.Type, "AVRO") }

const confluentJSON = "application/vnd.schemaregistry.v1+json"

// describe asks Confluent's API for a schema.
func (s *server) describe(ctx context.Context, path string, query url.Values) (d schemaResponse, _ error) {
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	body, err := s.get(ctx, s.url+path, confluentJSON)
	if err != nil {
		return d, err
	}
	if json.Unmarshal(body, &d) != nil || d.Text == "" {
		return schemaResponse{}, errors.New("its answer has no schema; check the URL")
	}
	return d, nil
}
