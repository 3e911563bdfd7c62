package server

import (
	"context"
	"encoding/hex"
	"log/slog"
	"net"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/testing/processes"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

type spanReceiver struct {
	collector.UnimplementedTraceServiceServer
	batches chan *collector.ExportTraceServiceRequest
}

func (r spanReceiver) Export(
	_ context.Context, batch *collector.ExportTraceServiceRequest,
) (*collector.ExportTraceServiceResponse, error) {
	r.batches <- batch
	return &collector.ExportTraceServiceResponse{}, nil
}

// TestTracing: a put continues its caller's trace, with stages and without its value. A put
// without a trace begins none.
func TestTracing(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	spansPort, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	receiver := spanReceiver{batches: make(chan *collector.ExportTraceServiceRequest, 100)}
	spans := grpc.NewServer()
	collector.RegisterTraceServiceServer(spans, receiver)
	go func() { _ = spans.Serve(spansPort) }()
	defer spans.Stop()

	port, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	c := config.Default()
	c.Client, c.Durability = port.Addr().String(), "memory"
	c.Tracing.Enabled, c.Tracing.Address = true, spansPort.Addr().String()
	c.Peer, err = processes.FreeAddress()
	must(err)
	resolved, err := c.Resolve()
	must(err)
	resolved.Node.Logger = slog.New(slog.DiscardHandler)
	s, err := Start(t.Context(), resolved, on(port))
	must(err)
	defer func() { must(s.Stop(t.Context())) }()
	conn, err := grpc.NewClient(c.Client, grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(err)
	defer conn.Close()

	const trace, parent = "0123456789abcdef0123456789abcdef", "0123456789abcdef"
	for _, header := range []string{"", "00-" + trace + "-" + parent + "-01"} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "traceparent", header)
		put := &pb.PutRequest{Key: []byte("\xff"), Value: []byte("secret")}
		_, err := pb.NewKVClient(conn).Put(ctx, put)
		must(err)
	}
	const method = "etcdserverpb.KV/Put"
	parents := map[string]string{}
	for ended := false; !ended; {
		for _, span := range (<-receiver.batches).ResourceSpans[0].ScopeSpans[0].Spans {
			parents[span.Name] = hex.EncodeToString(span.ParentSpanId)
			ended = ended || span.Name == method
			hasValue := strings.Contains(span.String(), "secret")
			if hex.EncodeToString(span.TraceId) != trace || hasValue {
				t.Error(span)
			}
		}
	}
	if parents[method] != parent || parents["engine"] == "" {
		t.Errorf("the spans and their parents: %v", parents)
	}
}
