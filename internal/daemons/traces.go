package daemons

import (
	"cmp"
	"context"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// traces sends the spans of a gateway to a collector. Calls never wait for it: spans queue, 2048 at most by default,
// and what does not fit is dropped.
type traces struct {
	provider *sdktrace.TracerProvider
	to       *collector
}

// otlpPrefix begins the names of the exporter's environment variables.
const otlpPrefix = "OTEL_EXPORTER_OTLP_"

// otlpSetting returns a setting of the exporter. The variable for traces overrides the general one.
func otlpSetting(name string) string {
	return strings.TrimSpace(cmp.Or(os.Getenv(otlpPrefix+"TRACES_"+name), os.Getenv(otlpPrefix+name)))
}

// newTraceClient returns the client for the collector at endpoint.
//
// The libraries ignore the INSECURE variables beside the schemes http and https. Existing installations rely on those
// variables overriding the scheme, so the client gets a URL with the scheme that they select.
func newTraceClient(endpoint url.URL) otlptrace.Client {
	switch strings.ToLower(otlpSetting("INSECURE")) {
	case "": // the scheme decides
	case "true":
		endpoint.Scheme = "http"
	default:
		endpoint.Scheme = "https"
	}
	if otlpSetting("PROTOCOL") == "grpc" {
		return otlptracegrpc.NewClient(otlptracegrpc.WithEndpointURL(endpoint.String()))
	}
	if os.Getenv(otlpPrefix+"TRACES_ENDPOINT") == "" { // the general endpoint is the base of each signal's URL
		endpoint = *endpoint.JoinPath("v1/traces")
	}
	return otlptracehttp.NewClient(otlptracehttp.WithEndpointURL(endpoint.String()))
}

// newTraces returns nil if the environment names no collector. All settings come from OpenTelemetry's standard
// variables.
func newTraces(ctx context.Context, scheduler string, log *slog.Logger) *traces {
	endpoint := otlpSetting("ENDPOINT")
	if endpoint == "" {
		return nil
	}
	// The SDK leaves these two to its program.
	isDisabled := strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true")
	if isDisabled || strings.EqualFold(os.Getenv("OTEL_TRACES_EXPORTER"), "none") {
		log.Info("no traces: OTEL_SDK_DISABLED or OTEL_TRACES_EXPORTER turns them off")
		return nil
	}
	// Without a host, the libraries would use their default address.
	u, err := url.Parse(endpoint)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		log.Warn("no traces: " + otlpPrefix + "ENDPOINT must be a URL such as http://collector:4318")
		return nil
	}
	exporter, err := otlptrace.New(ctx, newTraceClient(*u))
	if err != nil {
		log.Warn("no traces", "err", err)
		return nil
	}
	res, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithAttributes(
		attribute.String("service.name", "rubato"), attribute.String("service.instance.id", scheduler),
	), resource.WithFromEnv())
	if err != nil { // about has what could be read
		log.Warn("attributes of traces", "err", err)
	}
	t := &traces{to: &collector{SpanExporter: exporter, log: log}}
	t.provider = sdktrace.NewTracerProvider(sdktrace.WithBatcher(t.to), sdktrace.WithResource(res))
	return t
}

// tracer returns nil if traces are off.
func (t *traces) tracer() trace.Tracer {
	if t == nil {
		return nil
	}
	return t.provider.Tracer("github.com/rubato-faas/rubato/gateway") // the scope that collectors know
}

// flushTimeout limits how long a scheduler that stops waits for the collector to accept the last spans.
const flushTimeout = time.Second

func (t *traces) stop() {
	if t == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	if t.provider.Shutdown(ctx) != nil {
		_ = t.to.Shutdown(ctx) // cancels the pending export
	}
}

// collector logs when the collector begins to fail, and when it works again. The library would log each lost batch.
type collector struct {
	sdktrace.SpanExporter
	log     *slog.Logger
	failing bool
}

// ExportSpans sends a batch. The library never calls it twice at the same time.
func (c *collector) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	err := c.SpanExporter.ExportSpans(ctx, spans)
	switch {
	case err != nil && !c.failing:
		c.log.Warn("traces are lost until the collector accepts them", "err", err)
	case err == nil && c.failing:
		c.log.Info("the collector accepts traces again")
	}
	c.failing = err != nil
	return nil
}
