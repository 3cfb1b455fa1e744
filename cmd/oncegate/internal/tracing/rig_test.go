package tracing_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/oncegate/oncegate/cmd/oncegate/internal/cli"
	"github.com/oncegate/oncegate/cmd/oncegate/internal/clitest"
	"github.com/oncegate/oncegate/test/kit/wait"
)

// The SDK reads the environment of the process, so these tests don't run in parallel.
func TestMain(m *testing.M) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "OTEL_") {
			os.Unsetenv(name)
		}
	}
	os.Exit(clitest.Main(m, cli.Run))
}

// collector is a receiver of OTLP over HTTP.
type collector struct {
	URL string

	mu      sync.Mutex
	spans   []*tracepb.Span
	service []*commonpb.KeyValue
	bodies  string
	last    *http.Request
}

func newCollector(t *testing.T) *collector {
	c := new(collector)
	c.URL = serve(t, func(_ http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		var export collectorpb.ExportTraceServiceRequest
		if err := proto.Unmarshal(body, &export); err != nil {
			t.Error(err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.bodies, c.last = c.bodies+string(body), req
		for _, ofService := range export.ResourceSpans {
			c.service = ofService.Resource.Attributes
			for _, ofScope := range ofService.ScopeSpans {
				c.spans = append(c.spans, ofScope.Spans...)
			}
		}
	})
	return c
}

func serve(t *testing.T, handler http.HandlerFunc) (url string) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// expect checks the children of each message's span, and that there are no other spans. want has "" for a message without a child.
func (c *collector) expect(t *testing.T, want map[*message]string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	others := len(c.spans)
	for m, text := range want {
		var got []string
		for _, s := range c.spans {
			if trace.TraceID(s.TraceId) == m.span.TraceID() && trace.SpanID(s.ParentSpanId) == m.span.SpanID() {
				got = append(got, fmt.Sprintf("%s, %s: %s", s.Name, s.Status.GetCode(), textOf(s.Attributes)))
			}
		}
		others -= len(got)
		if strings.Join(got, "\n") != text {
			t.Errorf("%s has the spans\n%q, want\n%q", m.Value, got, text)
		}
	}
	if others != 0 {
		t.Errorf("there are %d other spans", others)
	}
}

func textOf(attributes []*commonpb.KeyValue) string {
	var all []string
	for _, a := range attributes {
		value := a.Value.GetStringValue()
		if number, ok := a.Value.Value.(*commonpb.AnyValue_IntValue); ok {
			value = fmt.Sprint(number.IntValue)
		}
		all = append(all, a.Key+"="+value)
	}
	return strings.Join(all, " ")
}

// message is a record, and the producer's span for it.
type message struct {
	kgo.Record
	span trace.SpanContext
}

var producerSpans = sdktrace.NewTracerProvider().Tracer("producer")

// payment returns a message in a new trace. An empty id is left out.
func payment(id string, amount int) *message {
	ctx, span := producerSpans.Start(context.Background(), "send payments", trace.WithSpanKind(trace.SpanKindProducer))
	defer span.End()
	m := &message{span: span.SpanContext()}
	m.Key, m.Value = []byte("private-key"), fmt.Appendf(nil, `{"amount":%d,"note":"private-content"}`, amount)
	if id != "" {
		m.Value = fmt.Appendf(nil, `{"id":"private-%s",%s`, id, m.Value[1:])
	}
	headers := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, headers)
	return m.with("traceparent", headers["traceparent"])
}

func (m *message) with(header, value string) *message {
	m.Headers = append(m.Headers, kgo.RecordHeader{Key: header, Value: []byte(value)})
	return m
}

// gate is an Oncegate in front of an embedded broker.
type gate struct {
	t      *testing.T
	client *kgo.Client
	stop   func() (log string) // Oncegate sends its last spans before it stops
}

func startGate(t *testing.T, rule string, variables ...string) *gate {
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	broker := clitest.Broker(t, "payments")
	clitest.SetWithPorts(t, slices.Concat(variables, []string{"UPSTREAM_BROKERS=" + broker, "IDEMPOTENCY_KEYS=" + rule})...)
	env := clitest.Environ(t)
	ctx, end := context.WithCancel(context.Background())
	var log strings.Builder
	ended := make(chan int)
	go func() { ended <- cli.Run(ctx, env, nil, io.Discard, &log) }()
	g := &gate{t: t}
	g.stop = sync.OnceValue(func() string {
		end()
		if code := <-ended; code != 0 {
			t.Errorf("Oncegate ends with code %d\n%s", code, log.String())
		}
		return log.String()
	})
	t.Cleanup(func() { g.stop() })
	wait.Until(t, "Oncegate is ready", func() bool { return clitest.Run(t, []string{"check"}, io.Discard, io.Discard) == 0 })
	g.client = clitest.Producer(t, env.Get("LISTEN_ADDRESS"), kgo.ManualFlushing(), kgo.MaxBufferedRecords(1<<16))
	return g
}

// send writes messages, in one batch if they fit, and checks the error of each.
func (g *gate) send(want error, all ...*message) {
	g.t.Helper()
	ctx, cancel := context.WithTimeout(g.t.Context(), wait.Limit)
	defer cancel()
	var answered sync.WaitGroup
	for _, m := range all {
		r := m.Record
		r.Topic = "payments"
		answered.Add(1)
		g.client.Produce(ctx, &r, func(_ *kgo.Record, err error) {
			defer answered.Done()
			if !errors.Is(err, want) {
				g.t.Errorf("%s gets the error %v, want %v", r.Value, err, want)
			}
		})
	}
	if err := g.client.Flush(ctx); err != nil {
		g.t.Fatal(err)
	}
	answered.Wait()
}
