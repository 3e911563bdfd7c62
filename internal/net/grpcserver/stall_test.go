package grpcserver_test

import (
	"context"
	"io"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// longAnswers connects to a server that answers with 4 MiB. Streams have the given window, the
// connection has the largest.
func longAnswers(t *testing.T, window uint32) (*raw, *fakeLimit) {
	t.Helper()
	return longAnswersUnless(t, window, nil)
}

// longAnswersUnless is longAnswers with Options.IsBusy.
func longAnswersUnless(t *testing.T, window uint32, isBusy func() bool) (*raw, *fakeLimit) {
	t.Helper()
	e := &echo{unary: func(
		context.Context, *wrapperspb.BytesValue,
	) (*wrapperspb.BytesValue, error) {
		return wrapperspb.Bytes(make([]byte, 4<<20)), nil
	}}
	limit := &fakeLimit{most: math.MaxInt32, ended: map[codes.Code]int{}}
	_, dial := servePipes(t, e, grpcserver.Options{Admitter: limit, IsBusy: isBusy})
	r := rawFrames(t, dial())
	r.greet(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
	r.must(r.WriteWindowUpdate(0, 1<<30))
	return r, limit
}

// TestAnswerWaitsOnAQuietServer: a client may pause for as long as nobody needs what it holds.
func TestAnswerWaitsOnAQuietServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, limit := longAnswersUnless(t, 1<<30, func() bool { return false })
		r.must(r.conn.SetDeadline(time.Time{}))
		r.call(1)
		time.Sleep(5 * time.Minute)
		go func() { _, _ = io.Copy(io.Discard, r.conn) }()
		synctest.Wait()
		limit.check(t, 0, map[codes.Code]int{codes.OK: 1})
	})
}

// TestPausedClientReleasesItsSlot: a client that no longer reads its socket is disconnected.
func TestPausedClientReleasesItsSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, limit := longAnswers(t, 1<<30)
		r.call(1)
		time.Sleep(11 * time.Second)
		limit.check(t, 0, map[codes.Code]int{codes.Canceled: 1})
	})
}

// TestUnreadAnswerReleasesItsSlot: a call that gets no window ends, and its connection stays.
func TestUnreadAnswerReleasesItsSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, limit := longAnswers(t, 1000)
		go func() { _, _ = io.Copy(io.Discard, r.conn) }()
		r.call(1)
		time.Sleep(11 * time.Second)
		limit.check(t, 0, map[codes.Code]int{codes.DeadlineExceeded: 1})
		r.call(3)
		r.must(r.WriteWindowUpdate(3, 1<<30))
		synctest.Wait()
		limit.check(t, 0, map[codes.Code]int{codes.DeadlineExceeded: 1, codes.OK: 1})
	})
}

// TestSlowReaderGetsItsAnswers: calls go on as long as the client reads, also those that wait
// for their turn on the connection.
func TestSlowReaderGetsItsAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, limit := longAnswers(t, 1<<30)
		r.must(r.conn.SetDeadline(time.Time{}))
		go func() {
			for {
				time.Sleep(time.Second)
				if _, err := io.CopyN(io.Discard, r.conn, 128<<10); err != nil {
					return
				}
			}
		}()
		for _, id := range []uint32{1, 3, 5} {
			r.call(id)
		}
		time.Sleep(3 * time.Minute)
		limit.check(t, 0, map[codes.Code]int{codes.OK: 3})
	})
}

// TestSlowWindowsKeepACall: a call goes on as long as the client now and then enlarges its window.
func TestSlowWindowsKeepACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, limit := longAnswers(t, 1000)
		r.must(r.conn.SetDeadline(time.Time{}))
		go func() { _, _ = io.Copy(io.Discard, r.conn) }()
		r.call(1)
		for range 16 {
			time.Sleep(8500 * time.Millisecond)
			r.must(r.WriteWindowUpdate(1, 256<<10))
		}
		synctest.Wait()
		limit.check(t, 0, map[codes.Code]int{codes.OK: 1})
	})
}

// A handler may return while another goroutine still sends, as when the node stops. That goroutine
// must not wait for the window of a stream that is gone.
func TestSenderEndsWithItsHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent := make(chan error, 1)
		cc := startPiped(t, &echo{bidi: func(stream grpc.ServerStream) error {
			go func() { sent <- stream.SendMsg(wrapperspb.Bytes(make([]byte, 1<<20))) }()
			time.Sleep(time.Second)
			return nil
		}})
		chat(t, t.Context(), cc) // the client reads nothing, so its window fills
		time.Sleep(2 * time.Second)
		select {
		case err := <-sent:
			if err == nil {
				t.Error("the message was sent without a window")
			}
		default:
			t.Error("the sender still waits")
		}
	})
}
