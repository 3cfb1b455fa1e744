package tracing

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"time"

	"github.com/go-logr/logr/funcr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/oncegate/oncegate/internal/config"
	"github.com/oncegate/oncegate/internal/report/notice"
	"github.com/oncegate/oncegate/internal/socket/egress"
)

// This file sets up the SDK's exporter. It brings the SDK's errors into Oncegate's log, without the collector's secrets.

// logErrorsOfSDK makes the SDK report the variables that it can't use to log, instead of stderr. It names them, but quotes
// neither headers nor URLs.
func logErrorsOfSDK(log *zap.Logger) {
	report := func(text string) { notice.SpansVariableIgnored.Log(log, zap.String("error", text)) }
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { report(err.Error()) }))
	otel.SetLogger(funcr.New(func(_, text string) { report(text) }, funcr.Options{}))
}

// exporter logs the failures of the SDK's exporter, at most every ten minutes.
type exporter struct {
	sdktrace.SpanExporter
	log       *zap.Logger
	sometimes rate.Sometimes
}

func newExporter(env config.Environ, log *zap.Logger) (*exporter, error) {
	if err := checkVariables(env); err != nil {
		return nil, err
	}
	logErrorsOfSDK(log)
	client, err := otlptracehttp.New(context.Background(), otlptracehttp.WithProxy(route))
	if err != nil {
		return nil, err
	}
	return &exporter{SpanExporter: client, log: log, sometimes: rate.Sometimes{Interval: 10 * time.Minute}}, nil
}

// ExportSpans returns no error, since the SDK would only pass it to the handler of logErrorsOfSDK.
func (e *exporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	e.report(e.SpanExporter.ExportSpans(ctx, spans))
	return nil
}

func (e *exporter) report(err error) {
	if err != nil {
		e.sometimes.Do(func() { notice.SpansNotSent.Log(e.log, zap.String("error", withoutSecrets(err))) })
	}
}

// httpStatus finds the status in an error of the SDK, which has no type for it.
var httpStatus = regexp.MustCompile(`failed to send to \S+: (\d{3}) `)

// withoutSecrets says why an export has failed. The error itself may have the URL, whose path can be a token, and the collector's
// response, which can quote a header.
func withoutSecrets(err error) string {
	if request, ok := errors.AsType[*url.Error](err); ok {
		return request.Err.Error()
	}
	if status := httpStatus.FindStringSubmatch(err.Error()); status != nil {
		return "the collector has answered with the status " + status[1]
	}
	return "the collector is busy, or has not accepted all spans"
}

// route chooses the HTTP proxy for a request. It also refuses to follow a redirect, which would take the headers with their
// secrets to another host. The SDK has no option for that.
func route(req *http.Request) (*url.URL, error) {
	if isRedirected := req.Response != nil; isRedirected {
		return nil, errors.New("the collector has answered with a redirect, which Oncegate does not follow")
	}
	return egress.Proxy(req)
}
