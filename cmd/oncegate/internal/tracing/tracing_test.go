package tracing_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/test/kit/wait"
)

const (
	enforced = "payments json:id enforce"
	endpoint = "OTEL_EXPORTER_OTLP_ENDPOINT="
)

// span returns a span as collector.expect prints it. original is an offset, or −1 for none.
func span(operation, reason string, original int) string {
	status := "STATUS_CODE_UNSET"
	attributes := "messaging.system.name=kafka messaging.operation.name=" + operation +
		" messaging.destination.name=payments messaging.destination.partition.id=0 oncegate.reason=" + reason
	if original >= 0 {
		attributes += fmt.Sprint(" oncegate.original.partition=0 oncegate.original.offset=", original)
	}
	if reason != "repeat" {
		status = "STATUS_CODE_ERROR"
		attributes += " error.type=" + reason
	}
	return fmt.Sprintf("%s payments, %s: %s", operation, status, attributes)
}

func TestSkippedMessagesShowInTheirTraces(t *testing.T) {
	c := newCollector(t)
	g := startGate(t, enforced, endpoint+c.URL)
	a, b := payment("a", 1), payment("b", 2)
	g.send(nil, a, b)
	fresh, repeat, conflict, repeatInBatch, withoutID := payment("c", 3), payment("b", 2), payment("a", 9), payment("c", 3), payment("", 1)
	otherBytes := payment("b", 2)
	otherBytes.Value = append(otherBytes.Value, ' ')
	g.send(nil, fresh, repeat, conflict, repeatInBatch, withoutID, otherBytes)
	g.stop()
	c.expect(t, map[*message]string{
		a: "", b: "", fresh: "", withoutID: "",
		repeat:        span("skip", "repeat", 1),
		otherBytes:    span("skip", "repeat", 1),
		conflict:      span("skip", "conflict", 0),
		repeatInBatch: span("skip", "repeat", 2),
	})
	if strings.Contains(c.bodies, "private") {
		t.Errorf("the collector has got an id, a record key or content: %q", c.bodies)
	}
	if service := textOf(c.service); !strings.Contains(service, "service.name=oncegate ") {
		t.Errorf("the service is %s", service)
	}
}

// Only the records that cause a rejection get a span. The others of their batch get the error, too.
func TestRejectedMessagesShowInTheirTraces(t *testing.T) {
	c := newCollector(t)
	g := startGate(t, enforced+" conflict=reject missing=reject", endpoint+c.URL)
	g.send(nil, payment("a", 1), payment("b", 2))
	conflict, conflictInBatch, withoutID := payment("b", 9), payment("d", 2), payment("", 1)
	g.send(kerr.InvalidRecord, payment("c", 1), payment("a", 1), conflict)
	g.send(kerr.InvalidRecord, payment("d", 1), conflictInBatch)
	g.send(kerr.InvalidRecord, payment("e", 1), withoutID)
	g.stop()
	c.expect(t, map[*message]string{
		conflict:        span("reject", "conflict", 1),
		conflictInBatch: span("reject", "conflict", -1),
		withoutID:       span("reject", "missing_id", -1),
	})
}

// The producer alone decides what is sampled.
func TestOnlySampledParentsGetASpan(t *testing.T) {
	for _, sampler := range []string{"always_on", "always_off"} {
		t.Run(sampler, func(t *testing.T) {
			c := newCollector(t)
			g := startGate(t, enforced, endpoint+c.URL, "OTEL_TRACES_SAMPLER="+sampler)
			const ids = "0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331"
			untraced := payment("a", 1)
			untraced.Headers = nil
			all := []*message{payment("a", 1), untraced}
			for _, last := range []string{"00-" + ids + "-00", "00-" + ids, "ff-" + ids + "-01", "", "\xff\x00", strings.Repeat("0", 9999)} {
				all = append(all, payment("a", 1).with("traceparent", last))
			}
			withState := payment("a", 1).with("tracestate", "ot=th:8")
			withLongState := payment("a", 1).with("tracestate", "a=1"+strings.Repeat(" ", 9999))
			g.send(nil, append(all, withState, withLongState)...)
			g.stop()
			c.expect(t, map[*message]string{withState: span("skip", "repeat", 0), withLongState: span("skip", "repeat", 0)})
			if len(c.spans) == 2 && (c.spans[0].TraceState != "ot=th:8" || c.spans[1].TraceState != "") {
				t.Errorf("the states are %q and %q", c.spans[0].TraceState, c.spans[1].TraceState)
			}
		})
	}
}

func TestVariablesOfTheSDK(t *testing.T) {
	c := newCollector(t)
	g := startGate(t, enforced, "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT="+c.URL+"/own/path", "OTEL_SERVICE_NAME=gate",
		"OTEL_EXPORTER_OTLP_PROTOCOL=grpc", "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=http/protobuf", "OTEL_TRACES_EXPORTER=console, OTLP",
		"OTEL_EXPORTER_OTLP_HEADERS=api-key=secret,forgotten secret", "OTEL_RESOURCE_ATTRIBUTES=k8s.pod.name=pay-1")
	g.send(nil, payment("a", 1), payment("a", 1))
	log := g.stop()
	if c.last == nil || c.last.URL.Path != "/own/path" || c.last.Header.Get("api-key") != "secret" {
		t.Fatalf("the request is %v", c.last)
	}
	if service := textOf(c.service); !strings.Contains(service, "k8s.pod.name=pay-1 service.name=gate ") {
		t.Errorf("the service is %s", service)
	}
	if strings.Count(log, notice.SpansVariableIgnored.Text) != 1 || strings.Contains(log, "secret") {
		t.Errorf("logged is\n%s", log)
	}
}

func TestNothingIsSent(t *testing.T) {
	const started = "get a span"
	for name, c := range map[string]struct {
		rule, variable string // URL stands for the collector's host and port
		logged         string // once; "" if the log says nothing of spans
	}{
		"a rule that observes": {"payments json:id observe", "OTEL_SDK_DISABLED=false", started},
		"no rule":              {"", "OTEL_EXPORTER_OTLP_PROTOCOL=grpc", ""},
		"no endpoint":          {enforced, endpoint + " ", ""},
		"disabled":             {enforced, "OTEL_SDK_DISABLED=TRUE", ""},
		"no exporter":          {enforced, "OTEL_TRACES_EXPORTER=none", ""},
		"another exporter":     {enforced, "OTEL_TRACES_EXPORTER=zipkin", "OTEL_TRACES_EXPORTER lacks otlp"},
		"gRPC":                 {enforced, "OTEL_EXPORTER_OTLP_PROTOCOL=grpc", "gRPC is not supported"},
		"no scheme":            {enforced, endpoint + "URL/secret", "OTEL_EXPORTER_OTLP_ENDPOINT must be a URL"},
		"malformed":            {enforced, "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://URL/%secret", "TRACES_ENDPOINT must be a URL"},
		"a login":              {enforced, endpoint + "http://user:secret@URL", "has a login or a query"},
		"a query":              {enforced, endpoint + "http://URL?key=secret", "has a login or a query"},
	} {
		t.Run(name, func(t *testing.T) {
			to := newCollector(t)
			g := startGate(t, c.rule, endpoint+to.URL, strings.Replace(c.variable, "URL", strings.TrimPrefix(to.URL, "http://"), 1))
			g.send(nil, payment("a", 1))
			g.send(nil, payment("a", 1))
			log := g.stop()
			to.expect(t, nil)
			lines := slices.DeleteFunc(strings.Split(log, "\n"), func(line string) bool { return !strings.Contains(line, " span") })
			isRight := c.logged == "" && len(lines) == 0 || c.logged != "" && len(lines) == 1 && strings.Contains(lines[0], c.logged)
			if !isRight || strings.Contains(log, "secret@") || strings.Contains(log, "secret\"") {
				t.Errorf("logged is\n%s", log)
			}
		})
	}
}

// Each export fails. The log says why, once, and without the secrets in the URL and the headers.
func TestFailuresAreLoggedOnce(t *testing.T) {
	elsewhere := newCollector(t)
	for why, answer := range map[string]http.HandlerFunc{
		"status 401": func(w http.ResponseWriter, req *http.Request) {
			http.Error(w, "wrong key "+req.Header.Get("api-key"), http.StatusUnauthorized)
		},
		"is busy": func(w http.ResponseWriter, req *http.Request) {
			http.Error(w, "no quota for "+req.Header.Get("api-key"), http.StatusTooManyRequests)
		},
		"redirect": func(w http.ResponseWriter, req *http.Request) {
			http.Redirect(w, req, elsewhere.URL+req.URL.Path, http.StatusTemporaryRedirect)
		},
		"EOF": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		t.Run(why, func(t *testing.T) {
			var requests atomic.Int32
			url := serve(t, func(w http.ResponseWriter, req *http.Request) {
				io.Copy(io.Discard, req.Body)
				requests.Add(1)
				answer(w, req)
			})
			g := startGate(t, enforced, endpoint+url+"/hidden-path", "OTEL_EXPORTER_OTLP_HEADERS=api-key=hidden-key",
				"OTEL_BSP_MAX_EXPORT_BATCH_SIZE=1", "OTEL_EXPORTER_OTLP_TIMEOUT=500")
			g.send(nil, payment("a", 1), payment("a", 1), payment("a", 1), payment("a", 1))
			wait.Until(t, "three exports have begun", func() bool { return requests.Load() >= 3 })
			log := g.stop()
			if strings.Count(log, notice.SpansNotSent.Text) != 1 || !strings.Contains(log, why) || strings.Contains(log, "hidden-") {
				t.Errorf("logged is\n%s", log)
			}
			elsewhere.expect(t, nil)
		})
	}
}

// The export never ends, and there are many more spans than the queue holds.
func TestCollectorThatHangsHoldsNothingUp(t *testing.T) {
	var isReached atomic.Bool
	release := make(chan struct{})
	defer close(release)
	url := serve(t, func(http.ResponseWriter, *http.Request) {
		isReached.Store(true)
		<-release
	})
	g := startGate(t, enforced, endpoint+url, "OTEL_EXPORTER_OTLP_TIMEOUT=3600000", "OTEL_BSP_EXPORT_TIMEOUT=3600000")
	repeats := slices.Repeat([]*message{payment("a", 1)}, 10_000)
	g.send(nil, repeats...)
	wait.Until(t, "an export has begun", isReached.Load)
	g.send(nil, repeats...)
	began := time.Now()
	log := g.stop()
	if took := time.Since(began); took > wait.Limit || !strings.Contains(log, notice.SpansNotSent.Text) {
		t.Errorf("the stop takes %v, and logged is\n%s", took, log)
	}
}

func TestVariablesAreNoMisspeltSettings(t *testing.T) {
	env := config.Environ{"UPSTREAM_BROKERS=127.0.0.1:1"}
	names := strings.Fields(`SDK_DISABLED SERVICE_NAME RESOURCE_ATTRIBUTES LOG_LEVEL PROPAGATORS TRACES_EXPORTER TRACES_SAMPLER
		BSP_MAX_QUEUE_SIZE BSP_SCHEDULE_DELAY BSP_EXPORT_TIMEOUT BSP_MAX_EXPORT_BATCH_SIZE`)
	for option := range strings.FieldsSeq("ENDPOINT PROTOCOL HEADERS TIMEOUT COMPRESSION INSECURE CERTIFICATE CLIENT_CERTIFICATE CLIENT_KEY") {
		names = append(names, "EXPORTER_OTLP_"+option, "EXPORTER_OTLP_TRACES_"+option)
	}
	for _, name := range names {
		env = env.With("OTEL_" + name + "=1")
	}
	if _, warnings, err := config.Load(env); err != nil || len(warnings) > 0 {
		t.Error(warnings, err)
	}
}
