// Package tracing exports a span for each message that a rule has skipped or rejected, as a child of the span that has sent it.
//
// OpenTelemetry's SDK reads the OTEL_… variables, gathers the spans, and sends them by OTLP over HTTP. Its queue has a fixed size,
// and drops what does not fit. So no write waits for a collector. No other package of the product imports the SDK.
package tracing

import (
	"context"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	semconv "go.opentelemetry.io/otel/semconv/v1.45.0"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/zap"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/proxy/ids/idreport"
)

// flushTimeout limits the wait for the collector when Oncegate stops.
const flushTimeout = time.Second

// Start returns the tracer for the proxy, or nil if cfg has no rules, or env asks for no spans. stop sends the spans that still
// wait. A wrong variable only causes a notice, since traces are no reason to stop writes.
//
// env must have the OTEL_… variables of the process, because the SDK reads them there.
func Start(env config.Environ, cfg *config.Config, version string, log *zap.Logger) (tracer idreport.Tracer, stop func()) {
	if !cfg.HasRules() || !wantsSpans(env) {
		return nil, func() {}
	}
	exporter, err := newExporter(env, log)
	if err != nil {
		notice.SpansOff.LogWith(log, err.Error())
		return nil, func() {}
	}
	ctx := context.Background()
	service, _ := resource.New(ctx, // the provider reads the variables again, and reports their errors
		resource.WithAttributes(semconv.ServiceName("oncegate"), semconv.ServiceVersion(version)),
		resource.WithTelemetrySDK(),
		resource.WithFromEnv(),
	)
	provider := sdktrace.NewTracerProvider(
		sdktrace.WithBatcher(exporter),
		sdktrace.WithResource(service),
		sdktrace.WithSampler(sdktrace.AlwaysSample()), // the producer has decided, whatever OTEL_TRACES_SAMPLER says
	)
	spans := provider.Tracer("github.com/oncegate/oncegate", trace.WithSchemaURL(semconv.SchemaURL))
	log.Info("skipped and rejected messages get a span in their trace")
	stop = func() {
		ctx, cancel := context.WithTimeout(ctx, flushTimeout)
		defer cancel()
		exporter.report(provider.Shutdown(ctx))
	}
	return func(s idreport.Stopped) { addSpan(spans, s) }, stop
}

// addSpan makes the span for a message, if its trace is sampled.
//
// The conventions for messaging have no type of operation for a message that ends on its way to the broker. So the span has none,
// and its kind is internal. As "send" or "process", it would count as a message that was produced or consumed.
func addSpan(spans trace.Tracer, s idreport.Stopped) {
	parent := propagation.TraceContext{}.Extract(context.Background(), headers{s.TraceParent, s.TraceState})
	if !trace.SpanContextFromContext(parent).IsSampled() { // nor is a malformed one
		return
	}
	operation := "skip"
	if s.IsRejected {
		operation = "reject"
	}
	attributes := append(make([]attribute.KeyValue, 0, 8),
		semconv.MessagingSystemNameKafka,
		semconv.MessagingOperationName(operation),
		semconv.MessagingDestinationName(s.Topic),
		semconv.MessagingDestinationPartitionID(strconv.Itoa(int(s.Partition))),
		attribute.String("oncegate.reason", string(s.Reason)),
	)
	if s.Original.Offset >= 0 {
		attributes = append(attributes,
			attribute.Int("oncegate.original.partition", int(s.Original.Partition)),
			attribute.Int64("oncegate.original.offset", s.Original.Offset),
		)
	}
	_, span := spans.Start(parent, operation+" "+s.Topic)
	if s.Reason != idreport.Repeat { // Kafka lacks this message, even if its producer has got a success
		attributes = append(attributes, semconv.ErrorTypeKey.String(string(s.Reason)))
		span.SetStatus(codes.Error, string(s.Reason))
	}
	span.SetAttributes(attributes...)
	span.End()
}

// headers gives a message's trace context to the SDK's parser.
type headers struct{ parent, state []byte }

// maxHeader is the length of a tracestate that W3C Trace Context asks to pass on. A span keeps its tracestate while it waits, so
// a longer one is left out.
const maxHeader = 512

func (h headers) Get(name string) string {
	value := h.parent
	if name == "tracestate" {
		value = h.state
	}
	if len(value) > maxHeader {
		return ""
	}
	return string(value)
}

func (headers) Set(string, string) {}
func (headers) Keys() []string     { return propagation.TraceContext{}.Fields() }
