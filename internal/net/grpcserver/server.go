package grpcserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
)

// Options configure New. The zero value is usable.
type Options struct {
	// Codec encodes messages; nil is ProtoCodec.
	Codec Codec
	// MessageBytesMax limits the size of a received message; 0 means 4 MiB.
	MessageBytesMax int
	// StreamsMax bounds the open calls of a connection; 0 is no bound.
	StreamsMax uint32
	Keepalive  Keepalive
	// Admitter, if not nil, may refuse calls.
	Admitter Admitter
	// HasStalled, if not nil, is asked every second while a client reads nothing of a call. True
	// ends the call. gRPC's clients report Unavailable for a stream.
	HasStalled func(ctx context.Context, unread time.Duration) bool
	// IsBusy reports whether unread unary and relayed responses must make room. nil means always.
	IsBusy func() bool
	// HoldHeader, unless nil, reserves memory for a long header until ctx ends. After an error the
	// connection is closed.
	HoldHeader func(ctx context.Context, bytes int) error
	// ConnContext, if not nil, derives the base context for a connection's calls.
	ConnContext func(context.Context, net.Conn) context.Context
	// DialHTTP connects to the HTTP/1.1 server that answers one request of a client that is not a
	// gRPC call. If it is nil, such requests are refused. After net.ErrClosed the client is told to
	// retry; any other error is the text of a 503.
	DialHTTP func(client net.Conn) (net.Conn, error)
	// Opened, if not nil, delays gRPC calls until it is closed.
	Opened <-chan struct{}
}

// Keepalive has the rules for pings. Zero fields get etcd's defaults.
type Keepalive struct {
	// MinTime is the shortest time between two pings of a client that has open calls. A
	// client that pings more often is disconnected.
	MinTime time.Duration
	// Interval is how long a client may be silent before it is pinged, and Timeout how
	// long it then has to send a frame.
	Interval, Timeout time.Duration
}

const (
	keepaliveMinTimeDefault  = 5 * time.Second
	keepaliveIntervalDefault = 2 * time.Hour
	keepaliveTimeoutDefault  = 20 * time.Second
	messageBytesMaxDefault   = 4 << 20
)

// Server serves registered services on any number of listeners.
type Server struct {
	opts    Options
	methods map[string]*method
	info    map[string]grpc.ServiceInfo

	// running counts the listener, connection and handler goroutines.
	running sync.WaitGroup
	workers workers
	// borrowers counts the connections that may use large output buffers.
	borrowers atomic.Int32

	mu        sync.Mutex
	listeners map[net.Listener]struct{}
	conns     map[*conn]struct{}
	// idle is signalled when a connection ends.
	idle     sync.Cond
	draining bool
}

// method is a registered method. Either unary or stream is set.
type method struct {
	path   string
	impl   any
	unary  *grpc.MethodDesc
	stream *grpc.StreamDesc
}

// New makes a server. Register the services before Serve.
func New(opts Options) *Server {
	if opts.Codec == nil {
		opts.Codec = ProtoCodec{}
	}
	opts.MessageBytesMax = cmp.Or(opts.MessageBytesMax, messageBytesMaxDefault)
	opts.StreamsMax = cmp.Or(opts.StreamsMax, math.MaxUint32)
	k := &opts.Keepalive
	k.MinTime = cmp.Or(k.MinTime, keepaliveMinTimeDefault)
	k.Interval = cmp.Or(k.Interval, keepaliveIntervalDefault)
	k.Timeout = cmp.Or(k.Timeout, keepaliveTimeoutDefault)
	s := &Server{
		opts:    opts,
		methods: map[string]*method{}, info: map[string]grpc.ServiceInfo{},
		listeners: map[net.Listener]struct{}{}, conns: map[*conn]struct{}{},
	}
	s.idle.L = &s.mu
	s.workers.init()
	return s
}

// RegisterService implements grpc.ServiceRegistrar. It must not be called after Serve,
// and panics if impl does not implement the service in desc.
func (s *Server) RegisterService(desc *grpc.ServiceDesc, impl any) {
	if want := reflect.TypeOf(desc.HandlerType).Elem(); !reflect.TypeOf(impl).Implements(want) {
		panic(fmt.Sprintf("grpcserver: %T is no %v", impl, want))
	}
	if _, ok := s.info[desc.ServiceName]; ok {
		panic("grpcserver: " + desc.ServiceName + " is registered twice")
	}
	info := grpc.ServiceInfo{Metadata: desc.Metadata}
	path := func(name string) string { return "/" + desc.ServiceName + "/" + name }
	for i := range desc.Methods {
		m := &method{path: path(desc.Methods[i].MethodName), impl: impl, unary: &desc.Methods[i]}
		s.methods[m.path] = m
		info.Methods = append(info.Methods, grpc.MethodInfo{Name: m.unary.MethodName})
	}
	for i := range desc.Streams {
		m := &method{path: path(desc.Streams[i].StreamName), impl: impl, stream: &desc.Streams[i]}
		s.methods[m.path] = m
		info.Methods = append(info.Methods, grpc.MethodInfo{
			Name:           m.stream.StreamName,
			IsClientStream: m.stream.ClientStreams, IsServerStream: m.stream.ServerStreams,
		})
	}
	s.info[desc.ServiceName] = info
}

// GetServiceInfo returns the registered services by name, for reflection.
func (s *Server) GetServiceInfo() map[string]grpc.ServiceInfo { return s.info }

// Serve accepts connections from l and closes l when it returns. It returns nil after the
// server was stopped, or the error of l.
func (s *Server) Serve(l net.Listener) error {
	if !s.addListener(l) {
		return errors.Join(net.ErrClosed, l.Close())
	}
	defer s.running.Done()
	defer s.removeListener(l)
	for {
		nc, err := l.Accept()
		if err != nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.draining {
				return nil
			}
			return err
		}
		s.accept(nc)
	}
}

func (s *Server) addListener(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining {
		return false
	}
	s.listeners[l] = struct{}{}
	s.running.Add(1)
	return true
}

func (s *Server) removeListener(l net.Listener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.listeners, l)
	_ = l.Close()
}

func (s *Server) accept(nc net.Conn) {
	c := newConn(s, nc)
	s.mu.Lock()
	if s.draining {
		s.mu.Unlock()
		_ = nc.Close()
		return
	}
	s.conns[c] = struct{}{}
	s.running.Add(1)
	s.mu.Unlock()
	go func() {
		defer s.running.Done()
		c.serve()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.conns, c)
		s.idle.Broadcast()
	}()
}

// GracefulStop refuses new connections and calls, and returns when the open calls have
// ended. Stop ends it early.
func (s *Server) GracefulStop() {
	for _, c := range s.close() {
		c.drain()
	}
	s.mu.Lock()
	for len(s.conns) > 0 {
		s.idle.Wait()
	}
	s.mu.Unlock()
	s.workers.stop()
	s.running.Wait()
}

// Stop closes all connections and returns when their handlers have ended.
func (s *Server) Stop() {
	for _, c := range s.close() {
		c.fail(context.Canceled)
	}
	s.workers.stop()
	s.running.Wait()
}

// close closes the listeners, and returns the connections.
func (s *Server) close() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.draining = true
	for l := range s.listeners {
		_ = l.Close()
	}
	return slices.Collect(maps.Keys(s.conns))
}
