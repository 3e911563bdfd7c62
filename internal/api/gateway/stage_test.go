package gateway_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/grpclog"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/api/gateway"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

func TestMain(m *testing.M) {
	// As the command does.
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	os.Exit(m.Run())
}

// ailing is a fake that may have something wrong with it.
type ailing struct {
	*kvfake.Store
	mu sync.Mutex
	// reads is what all reads fail with, waiting what the node waits for.
	reads   error
	waiting string
	// apart says that it has the keys from m on, and can't reach who has the others.
	apart bool
	// copyless says that it has no shard.
	copyless bool
	// slowRanges says that only single keys are read in time: many were deleted.
	slowRanges bool
	joining    bool
	partlyFull bool
}

// Status implements kv.Store.
func (a *ailing) Status(ctx context.Context) (kv.Status, error) {
	status, err := a.Store.Status(ctx)
	a.mu.Lock()
	defer a.mu.Unlock()
	status.Waiting, status.Ready = a.waiting, a.waiting == ""
	status.Joining, status.PartlyFull = a.joining, a.partlyFull
	if a.copyless {
		status.Shards = nil
	} else if a.apart {
		status.Shards = []kv.ShardStatus{{ID: kv.SystemShard}, {ID: 2, Start: []byte("m")}}
	}
	return status, err
}

// Range implements kv.Store.
func (a *ailing) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	a.mu.Lock()
	err, apart := a.reads, a.apart
	slow := a.slowRanges && !req.IsPoint()
	a.mu.Unlock()
	if err != nil {
		return kv.RangeResponse{}, err
	}
	if slow || apart && (!req.Serializable || string(req.Start) < "m") {
		<-ctx.Done()
		return kv.RangeResponse{}, kv.ErrTimeout
	}
	return a.Store.Range(ctx, req)
}

// Alarms implements kv.Maintainer. As on a node, it takes a leader to list them.
func (a *ailing) Alarms(ctx context.Context) ([]kv.Alarm, error) {
	if a.Standing().Leader == 0 {
		return nil, kv.ErrNoLeader
	}
	return a.Store.Alarms(ctx)
}

func (a *ailing) ail(reads error, waiting string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reads, a.waiting = reads, waiting
}

// streamsMax bounds the streams of a gRPC client.
const streamsMax = 4

// stage is a server with a gateway over a fake.
type stage struct {
	store *ailing
	url   string
	// latest is the connection that the server has accepted last.
	latest atomic.Pointer[timedConn]
}

// timedConn records whether it has deadlines.
type timedConn struct {
	net.Conn
	read, write atomic.Bool
}

func (c *timedConn) SetReadDeadline(at time.Time) error {
	c.read.Store(!at.IsZero())
	return c.Conn.SetReadDeadline(at)
}

func (c *timedConn) SetWriteDeadline(at time.Time) error {
	c.write.Store(!at.IsZero())
	return c.Conn.SetWriteDeadline(at)
}

type timedListener struct {
	net.Listener
	latest *atomic.Pointer[timedConn]
}

func (l timedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.latest.Store(&timedConn{Conn: conn})
	return l.latest.Load(), nil
}

// expectNoDeadline checks that the server's timeouts don't apply to the latest stream.
func (s *stage) expectNoDeadline(t *testing.T) {
	t.Helper()
	if c := s.latest.Load(); c.read.Load() || c.write.Load() {
		t.Errorf("read deadline: %v, write deadline: %v", c.read.Load(), c.write.Load())
	}
}

func newStage(t *testing.T) *stage {
	t.Helper()
	server := httptest.NewUnstartedServer(nil)
	t.Cleanup(func() { // after the gateway has ended its streams
		server.CloseClientConnections()
		server.Close()
	})
	store, g := newGateway(t)
	server.Config.Handler = g
	server.Config.ReadHeaderTimeout = time.Minute
	server.Config.ReadTimeout, server.Config.WriteTimeout = time.Hour, time.Hour
	s := &stage{store: store}
	server.Listener = timedListener{server.Listener, &s.latest}
	server.Start()
	s.url = server.URL
	return s
}

func newGateway(t *testing.T) (*ailing, *gateway.Gateway) { return newGatewayWith(t, nil) }

func newGatewayWith(t *testing.T, ledger *admission.Ledger) (*ailing, *gateway.Gateway) {
	t.Helper()
	store := &ailing{Store: kvfake.New()}
	limits := kv.DefaultLimits
	limits.RequestBytesMax = 64 << 10
	policy := auth.Policy{BcryptCost: auth.BcryptCostMin}
	users := auth.NewKeeper(store, slog.New(slog.DiscardHandler), policy)
	t.Cleanup(users.Close)
	services := etcdapi.New(etcdapi.Options{
		Store: store, Maintainer: store, Nodes: store, Users: users, Limits: limits,
		ProgressInterval: 100 * time.Millisecond, Ledger: ledger,
	}).NewServer(etcdapi.ServerOptions{StreamsMax: streamsMax})
	g, err := gateway.New(gateway.Options{
		Server: services, Store: store, Maintainer: store, Limits: limits, Ledger: ledger,
		Next: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "next has %s", r.URL.EscapedPath())
		}),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		g.Close()
		services.Stop()
	})
	return store, g
}

// ask sends a request and returns what came back, with the headers that matter.
func (s *stage) ask(t *testing.T, method, path string, body io.Reader) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, s.url+path, body)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%d %s\n%s", resp.StatusCode, resp.Header.Get("Content-Type"), text)
}
