package grpcserver_test

import (
	"context"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// The calls of a connection share a timer. This client resets none of them.
func TestEachCallEndsAtItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, ended := time.Now(), make(chan time.Duration, 8)
		e := &echo{unary: func(ctx context.Context, in *wrapperspb.BytesValue) (
			*wrapperspb.BytesValue, error,
		) {
			if deadline, _ := ctx.Deadline(); deadline.Sub(began) != time.Second {
				<-ctx.Done()
				ended <- time.Since(began).Round(time.Millisecond)
			}
			return in, nil
		}}
		_, dial := servePipes(t, e, grpcserver.Options{})
		r := rawFrames(t, dial())
		defer r.conn.Close()
		r.greet()
		go io.Copy(io.Discard, r.conn)
		// The call of one second has long ended when the timer runs for it.
		for i, timeout := range []string{"5S", "1S", "3S", "3S", "4S"} {
			id, field := uint32(2*i+1), hpack.HeaderField{Name: "grpc-timeout", Value: timeout}
			r.headers(id, false, append(slices.Clone(callFields), field))
			r.must(r.WriteData(id, true, hello))
		}
		r.call(11)
		for _, seconds := range []time.Duration{3, 3, 4, 5} {
			if got := <-ended; got != seconds*time.Second {
				t.Errorf("a call ends after %v, want %d s", got, seconds)
			}
		}
		if time.Sleep(time.Second); len(ended) > 0 {
			t.Error("the call without a deadline has ended")
		}
	})
}

// Each run of the timer passes all calls, so it must not run once for each of them.
func TestCloseDeadlinesEndTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calls = 100
		ended := make(chan time.Time, calls)
		e := &echo{unary: func(ctx context.Context, in *wrapperspb.BytesValue) (
			*wrapperspb.BytesValue, error,
		) {
			<-ctx.Done()
			deadline, _ := ctx.Deadline()
			if late := time.Since(deadline); late < 0 || late > time.Millisecond {
				t.Errorf("a call ends %v after its deadline", late)
			}
			ended <- time.Now()
			return in, nil
		}}
		_, dial := servePipes(t, e, grpcserver.Options{})
		r := rawFrames(t, dial())
		defer r.conn.Close()
		r.greet()
		go io.Copy(io.Discard, r.conn)
		for i := range uint32(calls) {
			field := hpack.HeaderField{Name: "grpc-timeout", Value: fmt.Sprint(1_000_000+i, "u")}
			r.headers(2*i+1, false, append(slices.Clone(callFields), field))
			r.must(r.WriteData(2*i+1, true, hello))
		}
		moments := map[time.Time]bool{}
		for range calls {
			moments[<-ended] = true
		}
		if len(moments) > 2 {
			t.Errorf("the timer ran %d times", len(moments))
		}
	})
}
