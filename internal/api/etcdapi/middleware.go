package etcdapi

import (
	"context"
	"errors"
	"log/slog"
	"runtime/debug"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// middleware wraps the handlers of all services that are registered with it. It counts
// their responses, and turns a panic into an error. It costs less than interceptors,
// since handlers are wrapped once and not for each call.
type middleware struct {
	*grpcserver.Server
	log      *slog.Logger
	metrics  *metrics
	admitter *admitter
	users    *auth.Keeper
	meter    *meter.Meter
}

// RegisterService implements grpc.ServiceRegistrar.
func (g middleware) RegisterService(desc *grpc.ServiceDesc, impl any) {
	wrapped := *desc
	wrapped.Methods = slices.Clone(desc.Methods)
	for i, m := range desc.Methods {
		name := desc.ServiceName + "/" + m.MethodName
		wrapped.Methods[i].Handler = g.unary(name, m.Handler)
	}
	wrapped.Streams = slices.Clone(desc.Streams)
	for i, s := range desc.Streams {
		name := desc.ServiceName + "/" + s.StreamName
		g.metrics.compat.method(name, streamType(&s))
		wrapped.Streams[i].Handler = g.stream(name, s.Handler)
	}
	g.Server.RegisterService(&wrapped, impl)
}

// waitingMethods wait for other clients, which does not make them slow. Each of their calls of
// the store is measured by itself.
var waitingMethods = map[string]bool{
	"v3lockpb.Lock/Lock":             true,
	"v3electionpb.Election/Campaign": true,
}

func (g middleware) unary(name string, handle grpc.MethodHandler) grpc.MethodHandler {
	methodMetrics, started := g.metrics.method(name), g.metrics.compat.method(name, unary)
	waits, rated, refusal := waitingMethods[name], isRated(name), refusalOf(name)
	return func(
		srv any, ctx context.Context, decode func(any) error, by grpc.UnaryServerInterceptor,
	) (answer any, err error) {
		started.Inc()
		md, request := grpcserver.Metadata(ctx), g.meter.Begin(ctx, name)
		if !waits {
			grpcserver.EndAfterResponse(ctx, request)
			ctx = request
		}
		defer func() {
			if reason := recover(); reason != nil {
				answer, err = nil, g.panicked(name, reason)
			}
			if err != nil {
				request.Fail(err)
				err = awaitNearDeadline(ctx, err, request.Age())
				if errors.Is(err, errTooMany) {
					err = refusal
				}
			}
			methodMetrics.observe(err, request.Age())
		}()
		ctx = withCredentials(ctx, md, g.users, false)
		if err := g.admitCaller(ctx, name, rated); err != nil {
			return nil, err
		}
		return handle(srv, ctx, decode, by)
	}
}

// admitCaller checks the caller's tenant. If the method is rated, it waits until the caller's share
// allows a call.
func (g middleware) admitCaller(ctx context.Context, name string, rated bool) error {
	if err := g.admitter.checkTenant(ctx, name); err != nil || !rated {
		return err
	}
	return toEtcdError(admission.AccountOf(ctx).AwaitRequest(ctx))
}

// finiteStreams lists the streams that carry one long response. Like unary calls they may
// finish during a drain, because clients don't resume them.
var finiteStreams = map[string]bool{
	"etcdserverpb.KV/RangeStream":       true,
	"etcdserverpb.Maintenance/Snapshot": true,
}

func (g middleware) stream(name string, handle grpc.StreamHandler) grpc.StreamHandler {
	active, started := g.metrics.streams.WithLabelValues(name), g.metrics.compat.started(name)
	messages := &messageCounts{}
	g.metrics.compat.streamed[name] = messages
	return func(srv any, stream grpc.ServerStream) (err error) {
		started.Inc()
		active.Inc()
		defer func() {
			if gone := stream.Context().Err(); gone != nil && codeOf(err) == codes.Unknown {
				err = gone // a closed connection must not count as the server's failure
			}
			active.Dec()
			g.metrics.ended.WithLabelValues(name, codeOf(err).String()).Inc()
		}()
		ctx := stream.Context()
		ctx = withCredentials(ctx, grpcserver.Metadata(ctx), g.users, true)
		ctx, release := g.admitter.trackStream(ctx, name)
		defer release()
		if err := g.admitCaller(ctx, name, isRated(name)); err != nil {
			return err
		}
		// A handler blocked in Send or Recv wakes only when the stream ends, so it may
		// outlive this function.
		ended := make(chan error, 1)
		go func() {
			defer func() {
				if reason := recover(); reason != nil {
					ended <- g.panicked(name, reason)
				}
			}()
			ended <- handle(srv, &contextStream{stream, ctx, messages})
		}()
		select {
		case err := <-ended:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// contextStream overrides a stream's context, and counts its messages.
type contextStream struct {
	grpc.ServerStream
	ctx      context.Context
	messages *messageCounts
}

// Context implements grpc.ServerStream.
func (s *contextStream) Context() context.Context { return s.ctx }

// RecvMsg implements grpc.ServerStream.
func (s *contextStream) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if err == nil {
		s.messages.received.Add(1)
	}
	return err
}

// SendMsg implements grpc.ServerStream.
func (s *contextStream) SendMsg(m any) error {
	s.messages.sent.Add(1)
	return s.ServerStream.SendMsg(m)
}

func (g middleware) panicked(name string, reason any) error {
	g.log.Error("a handler panicked", "method", name, "reason", reason,
		"stack", string(debug.Stack()))
	return status.Error(codes.Internal, "etcdserver: internal error")
}
