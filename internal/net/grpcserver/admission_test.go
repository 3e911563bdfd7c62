package grpcserver_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"io"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// admitFunc is a grpcserver.Admitter of one function.
type admitFunc func(method string, md metadata.MD) (grpcserver.Slot, error)

func (g admitFunc) Admit(
	_ context.Context, method string, md metadata.MD,
) (grpcserver.Slot, error) {
	return g(method, md)
}

var (
	errForbidden = status.Error(codes.PermissionDenied, "forbidden")
	errFull      = status.Error(codes.ResourceExhausted, "full")
)

// fakeLimit counts one for each call and one for each byte, up to a bound.
type fakeLimit struct {
	mu         sync.Mutex
	live, most int
	ended      map[codes.Code]int
}

func (r *fakeLimit) Admit(context.Context, string, metadata.MD) (grpcserver.Slot, error) {
	if err := r.Reserve(1); err != nil {
		return nil, err
	}
	return r, nil
}

func (r *fakeLimit) Reserve(bytes int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.live+bytes > r.most {
		return errFull
	}
	r.live += bytes
	return nil
}

func (r *fakeLimit) Charge(bytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.live += bytes
}

func (r *fakeLimit) Release(bytes int, code codes.Code) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.live -= 1 + bytes
	r.ended[code]++
}

// check compares the current counts, and the codes with which calls ended.
func (r *fakeLimit) check(t *testing.T, live int, ended map[codes.Code]int) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.live != live || !maps.Equal(r.ended, ended) {
		t.Errorf("%d are counted, want %d; ended %v, want %v", r.live, live, r.ended, ended)
	}
}

// TestSlots: however a call ends, it is counted with the bytes of its request and
// response until its handler has ended, and then released.
func TestSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		goOn := make(chan struct{})
		e := &echo{unary: func(
			ctx context.Context, in *wrapperspb.BytesValue,
		) (*wrapperspb.BytesValue, error) {
			switch string(in.Value) {
			case "wait!":
				<-goOn // it ignores its context
			case "fail!":
				return nil, status.Error(codes.Unavailable, "")
			}
			return in, nil
		}}
		limit := &fakeLimit{most: 100, ended: map[codes.Code]int{}}
		_, dial := servePipes(t, e, grpcserver.Options{Admitter: limit})
		r := rawFrames(t, dial())
		greeted := make(chan struct{})
		go func() {
			defer close(greeted)
			r.greet()
		}()
		<-greeted
		say := func(id uint32, text string) {
			t.Helper()
			r.headers(id, false, callFields)
			r.must(r.WriteData(id, true, message(wrapperspb.Bytes([]byte(text)))))
		}
		want := map[codes.Code]int{}
		expect := func(live int, code codes.Code, more int) {
			t.Helper()
			if want[code] += more; want[code] == 0 {
				delete(want, code)
			}
			synctest.Wait()
			limit.check(t, live, want)
		}
		r.works(1)
		expect(0, codes.OK, 1)
		say(3, "fail!")
		_, _ = r.answer(3)
		expect(0, codes.Unavailable, 1)

		r.headers(5, false, callFields) // a call without its message yet
		expect(1, codes.OK, 0)
		r.must(r.WriteData(5, false, binary.BigEndian.AppendUint32([]byte{0}, 60)))
		expect(61, codes.OK, 0)
		r.headers(7, false, callFields) // the limit has no space for another one
		r.must(r.WriteData(7, false, binary.BigEndian.AppendUint32([]byte{0}, 60)))
		if _, trailers := r.answer(7); !slices.Contains(trailers, "grpc-message: full") {
			t.Errorf("too large a call ended with %q", trailers)
		}
		go func() { _, _ = io.Copy(io.Discard, r.conn) }()
		expect(61, codes.ResourceExhausted, 1)
		r.must(r.WriteData(7, false, make([]byte, 10))) // the client did not know yet
		r.must(r.WriteRSTStream(5, http2.ErrCodeCancel))
		expect(0, codes.Canceled, 1)

		say(9, "wait!")
		expect(1+7, codes.OK, 0)
		r.must(r.WriteRSTStream(9, http2.ErrCodeCancel)) // the handler continues
		expect(1+7, codes.OK, 0)
		r.headers(11, false, callFields)
		expect(2+7, codes.OK, 0)
		r.must(r.conn.Close())
		expect(1+7, codes.Canceled, 1)
		close(goOn)
		expect(0, codes.Canceled, 1)
	})
}

// TestStreamsHoldSlots: a stream is counted until it ends, and its messages until its handler
// asks for the next.
func TestStreamsHoldSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		space := &fakeLimit{most: 100, ended: map[codes.Code]int{}}
		_, dial := servePipes(t, &echo{}, grpcserver.Options{Admitter: space})
		r := rawFrames(t, dial())
		greeted := make(chan struct{})
		go func() {
			defer close(greeted)
			r.greet()
		}()
		<-greeted
		r.headers(1, false, chatFields)
		r.must(r.WriteData(1, false, hello))
		synctest.Wait()
		handled := 64 + len(hello) - 5 // the handler waits to send its answer
		space.check(t, 1+handled, nil)
		space.most = 2 + handled
		r.headers(3, false, chatFields)
		r.headers(5, false, chatFields)
		if _, trailers := r.answer(5); !slices.Contains(trailers, "grpc-message: full") {
			t.Errorf("one too many ended with %q", trailers)
		}
		go func() { _, _ = io.Copy(io.Discard, r.conn) }()
		r.must(r.WriteData(1, true, nil))
		synctest.Wait()
		space.check(t, 1, map[codes.Code]int{codes.OK: 1})
		r.must(r.WriteRSTStream(3, http2.ErrCodeCancel))
		synctest.Wait()
		space.check(t, 0, map[codes.Code]int{codes.OK: 1, codes.Canceled: 1})
	})
}

// TestSlowMessages: a call whose message does not arrive within messageTimeout fails
// and releases its slot. Slow messages that arrive in time are served.
func TestSlowMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		space := &fakeLimit{most: 100, ended: map[codes.Code]int{}}
		_, dial := servePipes(t, &echo{}, grpcserver.Options{Admitter: space})
		r := rawFrames(t, dial())
		greeted := make(chan struct{})
		go func() {
			defer close(greeted)
			r.greet()
		}()
		<-greeted
		r.headers(1, false, callFields)
		synctest.Wait()
		time.Sleep(time.Millisecond) // so that the first ends first
		r.headers(3, false, callFields)
		r.must(r.WriteData(3, false, binary.BigEndian.AppendUint32([]byte{0}, 60)))
		r.headers(5, false, callFields)
		synctest.Wait()
		space.check(t, 3+60, map[codes.Code]int{})
		time.Sleep(19 * time.Second)
		r.must(r.WriteData(3, false, []byte("slow")))
		r.must(r.WriteData(5, true, hello))
		if data, _ := r.answer(5); !bytes.Equal(data, hello) {
			t.Errorf("one that was in time hears %q", data)
		}
		for _, id := range []uint32{1, 3} {
			if _, trailers := r.answer(id); !slices.Contains(trailers, "grpc-status: 4") {
				t.Errorf("call %d ended with %q", id, trailers)
			}
		}
		synctest.Wait()
		space.check(t, 0, map[codes.Code]int{codes.OK: 1, codes.DeadlineExceeded: 2})
		go func() { _, _ = io.Copy(io.Discard, r.conn) }()
		r.must(r.WriteData(3, true, []byte("too late"))) // the client did not know yet
		time.Sleep(time.Minute)
		space.check(t, 0, map[codes.Code]int{codes.OK: 1, codes.DeadlineExceeded: 2})
	})
}

// TestUnfinishedLongHeader: its memory is held until the connection ends, after messageTimeout.
func TestUnfinishedLongHeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		holds := make(chan context.Context, 1)
		_, dial := servePipes(t, &echo{}, grpcserver.Options{
			HoldHeader: func(ctx context.Context, _ int) error {
				holds <- ctx
				return nil
			},
		})
		r := rawFrames(t, dial())
		r.greet()
		closed := make(chan time.Time, 1)
		go func() {
			_, _ = io.Copy(io.Discard, r.conn)
			closed <- time.Now()
		}()
		part := make([]byte, 16<<10)
		r.must(r.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: part}))
		r.must(r.WriteContinuation(1, false, part))
		r.must(r.WriteContinuation(1, false, part))
		held, began := <-holds, time.Now()
		if waited := (<-closed).Sub(began); waited < 20*time.Second || waited > 25*time.Second {
			t.Errorf("the connection ends after %v", waited)
		}
		if held.Err() == nil {
			t.Error("the memory is still held")
		}
	})
}

// TestIdleConnectionsKeepNoLongHeader: nothing counts the memory of a header after its call.
func TestIdleConnectionsKeepNoLongHeader(t *testing.T) {
	const conns, partBytes, parts = 50, 16 << 10, 30
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	_ = encoder.WriteField(hpack.HeaderField{
		Name: "baggage", Value: strings.Repeat("~", parts*partBytes-100), Sensitive: true,
	})
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	synctest.Test(t, func(t *testing.T) {
		_, dial := servePipes(t, &echo{}, grpcserver.Options{})
		before := heap()
		for range conns {
			r := rawFrames(t, dial())
			r.greet()
			go func() { _, _ = io.Copy(io.Discard, r.conn) }()
			r.must(r.WriteHeaders(http2.HeadersFrameParam{StreamID: 1}))
			for part := range slices.Chunk(block.Bytes(), partBytes) {
				r.must(r.WriteContinuation(1, len(part) < partBytes, part))
			}
		}
		synctest.Wait()
		if each := (heap() - before) / conns; each > int64(block.Len())/2 {
			t.Errorf("a connection keeps %d bytes after a header of %d", each, block.Len())
		}
	})
}

// TestTurnedAway: refused calls run no handler, and each gets the reason.
func TestTurnedAway(t *testing.T) {
	ran := 0
	e := &echo{unary: func(
		_ context.Context, in *wrapperspb.BytesValue,
	) (*wrapperspb.BytesValue, error) {
		ran++
		return in, nil
	}}
	reasons := []error{errFull, errFull, errForbidden, errFull}
	asked := 0
	addr := serve(t, e, grpcserver.Options{Admitter: admitFunc(
		func(method string, _ metadata.MD) (grpcserver.Slot, error) {
			if method != "/test.Echo/Echo" {
				t.Errorf("asked about %q", method)
			}
			asked++
			return nil, reasons[asked-1]
		},
	)})
	r := dialRaw(t, addr)
	for i, reason := range reasons {
		id := uint32(2*i + 1)
		r.call(id)
		_, trailers := r.answer(id)
		if !slices.Contains(trailers, "grpc-message: "+status.Convert(reason).Message()) {
			t.Errorf("call %d ended with %q, want %v", i, trailers, reason)
		}
	}
	if ran > 0 {
		t.Errorf("%d handlers ran", ran)
	}
}

// TestResponsesAreCharged: the bytes of a response are counted until the client has
// read it.
func TestResponsesAreCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		space := &fakeLimit{most: 100, ended: map[codes.Code]int{}}
		_, dial := servePipes(t, &echo{}, grpcserver.Options{Admitter: space})
		r := rawFrames(t, dial())
		greeted := make(chan struct{})
		go func() {
			defer close(greeted)
			r.greet(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
		}()
		<-greeted
		go func() { _, _ = io.Copy(io.Discard, r.conn) }()
		r.call(1)
		synctest.Wait()
		space.check(t, 1+len(hello)-5+len(hello), map[codes.Code]int{})
		r.must(r.WriteWindowUpdate(1, 1000))
		synctest.Wait()
		space.check(t, 0, map[codes.Code]int{codes.OK: 1})
	})
}

func TestDecompressedBytesAreReserved(t *testing.T) {
	for refusal, fields := range map[codes.Code][]hpack.HeaderField{
		codes.ResourceExhausted: callFields, codes.Unknown: chatFields, // which is reset
	} {
		synctest.Test(t, func(t *testing.T) {
			limit := &fakeLimit{most: 50_000, ended: map[codes.Code]int{}}
			_, dial := servePipes(t, &echo{}, grpcserver.Options{Admitter: limit})
			r := rawFrames(t, dial())
			r.greet()
			go func() { _, _ = io.Copy(io.Discard, r.conn) }()
			encoding := hpack.HeaderField{Name: "grpc-encoding", Value: "gzip"}
			for i, size := range []int{10_000, 100_000} {
				packed := bytes.NewBuffer([]byte{1, 0, 0, 0, 0})
				z := gzip.NewWriter(packed)
				_, _ = z.Write(message(wrapperspb.Bytes(make([]byte, size)))[5:])
				r.must(z.Close())
				binary.BigEndian.PutUint32(packed.Bytes()[1:], uint32(packed.Len()-5))
				id := uint32(2*i + 1)
				r.headers(id, false, append(slices.Clone(fields), encoding))
				r.must(r.WriteData(id, true, packed.Bytes()))
				synctest.Wait()
			}
			limit.check(t, 0, map[codes.Code]int{codes.OK: 1, refusal: 1})
		})
	}
}
