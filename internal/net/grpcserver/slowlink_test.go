package grpcserver_test

import (
	"context"
	"io"
	"math"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// TestSlowLinkKeepsItsConnection: a client that reads 32 KiB in every second has not stopped.
func TestSlowLinkKeepsItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, limit := longAnswers(t, 1<<30)
		r.must(r.conn.SetDeadline(time.Time{}))
		go func() { _, _ = io.Copy(io.Discard, slowLink{r.conn, 32 << 10}) }()
		r.call(1)
		time.Sleep(3 * time.Minute)
		limit.check(t, 0, map[codes.Code]int{codes.OK: 1})
	})
}

// slowLink reads rate bytes a second.
type slowLink struct {
	net.Conn
	rate time.Duration
}

func (l slowLink) Read(b []byte) (int, error) {
	n, err := l.Conn.Read(b[:min(len(b), 16<<10)])
	advance(time.Duration(n) * time.Second / l.rate)
	return n, err
}

// TestCallsShareASlowLink: overlapping calls of Go's client all get their answers.
func TestCallsShareASlowLink(t *testing.T) {
	windows := map[string][]grpc.DialOption{
		"default": nil,
		"wide":    {grpc.WithInitialConnWindowSize(16 << 20)},
	}
	for name, options := range windows {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { shareLink(t, 32<<10, options) })
		})
	}
}

func shareLink(t *testing.T, rate time.Duration, options []grpc.DialOption) {
	e := &echo{unary: func(
		context.Context, *wrapperspb.BytesValue,
	) (*wrapperspb.BytesValue, error) {
		return wrapperspb.Bytes(make([]byte, 3<<20)), nil
	}}
	limit := &fakeLimit{most: math.MaxInt32, ended: map[codes.Code]int{}}
	_, dial := servePipes(t, e, grpcserver.Options{Admitter: limit})
	conn, err := grpc.NewClient("passthrough:///x", append(options,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
			return slowLink{dial(), rate}, nil
		}))...)
	if err != nil {
		t.Fatal(err)
	}
	defer advance(time.Second)
	defer conn.Close()
	method := "/" + echoDesc.ServiceName + "/" + echoDesc.Methods[0].MethodName
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	var calls sync.WaitGroup
	began := time.Now()
	for i := range 6 {
		calls.Go(func() {
			err := conn.Invoke(ctx, method, wrapperspb.Bytes(nil), new(wrapperspb.BytesValue))
			if err != nil {
				t.Errorf("call %d after %v: %v", i, time.Since(began), err)
			}
		})
		advance(700 * time.Millisecond)
	}
	calls.Wait()
}

// pausedLink stops reading for 15 s after its first MiB.
type pausedLink struct {
	net.Conn
	read int
}

func (l *pausedLink) Read(b []byte) (int, error) {
	n, err := l.Conn.Read(b)
	if l.read += n; l.read > 1<<20 {
		l.read = math.MinInt
		advance(15 * time.Second)
	}
	return n, err
}

// TestPausedClientMayTryAgain: clientv3 repeats a read after Unavailable, not after Internal.
func TestPausedClientMayTryAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := grpcserver.New(grpcserver.Options{})
		s.RegisterService(&echoDesc, &echo{unary: func(
			context.Context, *wrapperspb.BytesValue,
		) (*wrapperspb.BytesValue, error) {
			return wrapperspb.Bytes(make([]byte, 3<<20)), nil
		}})
		l := bufconn.Listen(4 << 20) // takes the whole window, as a socket does
		serveOn(t, s, l)
		conn, err := grpc.NewClient("passthrough:///x", grpc.WithInitialConnWindowSize(128<<10),
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
				c, err := l.Dial()
				return &pausedLink{Conn: c}, err
			}))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		method := "/" + echoDesc.ServiceName + "/" + echoDesc.Methods[0].MethodName
		err = conn.Invoke(t.Context(), method, wrapperspb.Bytes(nil), new(wrapperspb.BytesValue))
		if status.Code(err) != codes.Unavailable {
			t.Errorf("got %v", err)
		}
	})
}

// advance lets the virtual time of a test pass.
func advance(d time.Duration) { <-time.After(d) }
