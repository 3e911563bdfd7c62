// Package tracing exports measured requests as OpenTelemetry spans, by OTLP over gRPC.
//
// A span is made after its request has ended, from the same measurement as the slow log. As in
// etcd, it continues the caller's W3C trace context and follows the caller's sampling decision.
// A receiver that is slow or down delays no request: spans are then dropped.
package tracing

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/meter"
)

// SamplingRateMax samples every request.
const SamplingRateMax = 1_000_000

// Config says where spans go.
type Config struct {
	Enabled bool
	// Address is the receiver's host:port, or its URL. Only https:// uses TLS.
	Address                 string
	ServiceName, InstanceID string
	// SamplingRate is how many of a million requests without a trace context begin a trace.
	SamplingRate int
}

// Exporter turns requests into spans. It is safe for concurrent use.
type Exporter struct {
	provider *sdk.TracerProvider
	tracer   trace.Tracer
}

// flushInterval is how long a span waits for its batch, and Close for the receiver.
const flushInterval = time.Second

// New starts an exporter, which connects in the background. The caller has to call Close.
func New(ctx context.Context, c Config, log *slog.Logger) (*Exporter, error) {
	to := otlptracegrpc.WithEndpoint(c.Address)
	if strings.HasPrefix(c.Address, "http://") || strings.HasPrefix(c.Address, "https://") {
		to = otlptracegrpc.WithEndpointURL(c.Address)
	}
	client, err := otlptracegrpc.New(ctx, otlptracegrpc.WithInsecure(), to)
	if err != nil {
		return nil, err
	}
	provider := sdk.NewTracerProvider(
		sdk.WithBatcher(loggingClient{client, log}, sdk.WithBatchTimeout(flushInterval)),
		sdk.WithResource(resource.NewSchemaless(
			text("service.name", c.ServiceName), text("service.instance.id", c.InstanceID))),
		sdk.WithSampler(sdk.ParentBased(
			sdk.TraceIDRatioBased(float64(c.SamplingRate)/SamplingRateMax))),
	)
	return &Exporter{provider, provider.Tracer("github.com/miruvor/miruvor")}, nil
}

// Close sends the last spans.
func (e *Exporter) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), flushInterval)
	defer cancel()
	_ = e.provider.Shutdown(ctx) // the node stops, with or without them
}

// Export exports a request that has just ended, if it is sampled. Each stage is a child span. These
// have the true lengths, but a fixed order.
func (e *Exporter) Export(r *meter.Request) {
	at := time.Now().Add(-r.Took)
	ctx, span := e.tracer.Start(parent(r), r.Method,
		trace.WithTimestamp(at), trace.WithSpanKind(trace.SpanKindServer))
	if !span.IsRecording() {
		return
	}
	defer span.End(trace.WithTimestamp(at.Add(r.Took)))
	describe(span, r)
	for stage, took := range r.Timing.Stages {
		if took > 0 && r.Kind != meter.KindOther {
			_, child := e.tracer.Start(ctx, wire.Stage(stage).String(), trace.WithTimestamp(at))
			at = at.Add(took)
			child.End(trace.WithTimestamp(at))
		}
	}
}

// parent returns a context with the caller's span, if the request names one.
func parent(r *meter.Request) context.Context {
	format, fields := propagation.TraceContext{}, propagation.MapCarrier{}
	for _, name := range format.Fields() {
		inMetadata := cmp.Or(metadata.ValueFromIncomingContext(r, name)...)
		fields[name] = cmp.Or(inMetadata, r.Header.Get(name))
	}
	return format.Extract(context.Background(), fields)
}

func describe(span trace.Span, r *meter.Request) {
	d := r.Describe()
	if d.Error != "" {
		span.SetStatus(codes.Error, strings.ToValidUTF8(d.Error, "?"))
	}
	if service, method, ok := strings.Cut(r.Method, "/"); ok && r.Header == nil {
		span.SetAttributes(
			text("rpc.system", "grpc"), text("rpc.service", service), text("rpc.method", method))
	}
	span.SetAttributes(text("client.address", d.Address), text("user.name", d.User))
	if r.Kind != meter.KindOther {
		span.SetAttributes(
			text("db.operation.name", d.Operation), text("miruvor.keys", d.KeysText()),
			text("miruvor.cause", d.Cause.String()), attribute.Int64("miruvor.count", d.Count),
			attribute.Int64("miruvor.revision", int64(d.Revision)),
			attribute.Int64("miruvor.request_bytes", d.RequestBytes),
			attribute.Int64("miruvor.response_bytes", d.ResponseBytes))
	}
}

// text returns an attribute in valid UTF-8. Protobuf would otherwise refuse the whole batch.
func text(name, value string) attribute.KeyValue {
	return attribute.String(name, strings.ToValidUTF8(value, "?"))
}

// loggingClient logs failures, which the SDK would pass to a process-wide handler.
type loggingClient struct {
	sdk.SpanExporter
	log *slog.Logger
}

// ExportSpans implements sdk.SpanExporter.
func (c loggingClient) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	if err := c.SpanExporter.ExportSpans(ctx, spans); err != nil {
		c.log.Warn("the tracing receiver has not taken spans", "spans", len(spans), "error", err)
	}
	return nil
}
