package admission

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// fakeSocket is a Socket whose write the test sets.
type fakeSocket struct {
	write   uint64
	aborted bool
}

func (s *fakeSocket) Writing() uint64 { return s.write }
func (s *fakeSocket) Abort()          { s.aborted = true }

// dial returns the context of a new connection.
func dial(t *testing.T, l *Ledger, address string) (context.Context, *fakeSocket) {
	socket := new(fakeSocket)
	return WithConn(t.Context(), l.Connect(Client{Address: address, Socket: socket})), socket
}

func sized(r Resource, size int64) *Ledger {
	l := NewLedger(Config{})
	l.SetSize(r, size)
	return l
}

func TestEachCallerLeavesRoom(t *testing.T) {
	var log strings.Builder
	l := NewLedger(Config{Log: slog.New(slog.NewTextHandler(&log, nil))})
	l.SetSize(Streams, 160)
	var got []int64
	for _, address := range []string{"a:1", "a:2", "b:1", "c:1"} {
		ctx, _ := dial(t, l, address)
		h := l.Open(ctx, Streams)
		for h.Take(1) == nil {
		}
		got = append(got, h.amount)
	}
	if !slices.Equal(got, []int64{120, 0, 30, 7}) {
		t.Errorf("they take %v", got)
	}
	if text := log.String(); !strings.HasSuffix(text, `limit=streams caller="address a"`+"\n") ||
		strings.Count(text, "\n") != 1 {
		t.Errorf("the log has %s", text)
	}
}

// Callers take turns, and within each its connections.
func TestWaitersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, order := sized(PasswordChecks, 1), make(chan string, 6)
		first, _ := l.Take(t.Context(), PasswordChecks, 1)
		conns := map[string]context.Context{}
		for _, address := range []string{"a:1", "a:1", "a:1", "a:2", "b:1", "b:1"} {
			if conns[address] == nil {
				conns[address], _ = dial(t, l, address)
			}
			ctx := conns[address]
			go func() {
				h, _ := l.Await(ctx, PasswordChecks, 1)
				order <- address
				h.Release()
			}()
			synctest.Wait()
		}
		first.Release()
		for i, want := range []string{"a:1", "b:1", "a:2", "b:1", "a:1", "a:1"} {
			if got := <-order; got != want {
				t.Errorf("number %d is %s, not %s", i, got, want)
			}
		}
	})
}

func TestLargestHolderWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := sized(Events, 100<<20)
		loud, _ := dial(t, l, "a:1")
		quiet, _ := dial(t, l, "b:1")
		l.Open(loud, Events).Set(75 << 20)
		refused := make(chan error)
		go func() {
			ctx, cancel := context.WithTimeout(loud, time.Second)
			defer cancel()
			_, err := l.Await(ctx, Events, 1<<20)
			refused <- err
		}()
		synctest.Wait()
		if !l.Open(quiet, Events).Try(10<<20) || !l.Open(loud, Events).Try(10<<10) {
			t.Error("another caller waits too, or a small hold")
		}
		if !l.IsBusy() {
			t.Error("the ledger is not busy")
		}
		if !l.HasStalled(loud, stalledMaxIfShort) || l.HasStalled(quiet, stalledMaxIfShort) {
			t.Error("only the largest holder should lose its stream early")
		}
		if err := <-refused; !errors.Is(err, kv.ErrTooManyRequests) {
			t.Errorf("after its deadline: %v", err)
		}
		if l.HasStalled(loud, time.Hour) || l.IsBusy() {
			t.Error("while nobody waits, no stream should end")
		}
	})
}

// An answer that is longer than expected is dropped while it waits. The next is not read before.
func TestAnswerWaitsForItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := sized(Answers, 10<<20)
		ctx, _ := dial(t, l, "a:1")
		for _, want := range []int{2, 1} {
			others, _ := l.Take(ctx, Answers, 7<<20)
			time.AfterFunc(time.Second, others.Release)
			reads, began := 0, time.Now()
			_, h, err := l.Range(ctx, &kv.RangeRequest{}, func() (kv.RangeResponse, error) {
				reads++
				return kv.RangeResponse{KVs: []kv.KeyValue{{Value: make([]byte, 1<<20)}}}, nil
			})
			held := l.Holders()[0].AnswerBytes
			if err != nil || reads != want || time.Since(began) != time.Second || held>>20 != 2 {
				t.Errorf("%v after %d reads and %v, with %d", err, reads, time.Since(began), held)
			}
			h.Release()
		}
	})
}

// A transaction begins with what is free, and waits only once its answer is known to be long.
func TestTxnAsksForItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const valueBytes = 1 << 20
		l := sized(Answers, 10<<20)
		ctx, _ := dial(t, l, "a:1")
		swap := func() (bounds []int) {
			put := &kv.PutRequest{Key: []byte("a"), PrevKV: true}
			req := kv.TxnRequest{Success: []kv.Op{{Put: put}}}
			_, h, err := l.Txn(ctx, kv.DefaultLimits, &req, func() (_ kv.TxnResponse, err error) {
				for bounds = []int{req.BytesMax}; err == nil && req.BytesMax < valueBytes; {
					req.BytesMax, err = req.Shape.Grow()
					bounds = append(bounds, req.BytesMax)
				}
				put := kv.PutResponse{Prev: &kv.KeyValue{Value: make([]byte, valueBytes)}}
				return kv.TxnResponse{Results: []kv.Result{{Put: &put}}}, err
			})
			if held := l.Holders()[0].AnswerBytes; err != nil || held>>20 != 2 {
				t.Errorf("%v, with %d bytes", err, held)
			}
			h.Release()
			return bounds
		}
		if got := swap(); !slices.Equal(got, []int{8 << 10, 128 << 10, 2 << 20}) {
			t.Errorf("the first has the bounds %v", got)
		}
		if got := swap(); len(got) != 1 {
			t.Errorf("the second has the bounds %v", got)
		}
		others, _ := l.Take(ctx, Answers, 7<<20)
		time.AfterFunc(time.Second, others.Release)
		began := time.Now()
		if got := swap(); len(got) != 2 || got[0] != 8<<10 || time.Since(began) != time.Second {
			t.Errorf("beside others it has the bounds %v, after %v", got, time.Since(began))
		}
	})
}

// A long list waits for another, but not for the memory that slow readers hold.
func TestLongListsOfKeysTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := sized(LongAnswers, 40<<20)
		l.Open(t.Context(), LongAnswers).Set(40 << 20)
		other, _ := l.Take(t.Context(), LongLists, 1)
		time.AfterFunc(time.Second, other.Release)
		began, bounds := time.Now(), map[int]time.Duration{}
		err := l.ListKeys(t.Context(), func(bytesMax int) error {
			bounds[bytesMax] = time.Since(began)
			return kv.ErrTooLarge
		})
		want := map[int]time.Duration{pageBytes: 0, math.MaxInt32: time.Second}
		if !errors.Is(err, kv.ErrTooLarge) || !maps.Equal(bounds, want) {
			t.Errorf("%v after the bounds %v", err, bounds)
		}
		if !l.Open(t.Context(), LongLists).Try(1) {
			t.Error("the turn is not given back")
		}
	})
}

func TestWhichRangesWait(t *testing.T) {
	list, stream, all := ForList(t.Context()), ForStream(t.Context()), &kv.RangeRequest{}
	if !Waits(list, all) || !Waits(stream, all) || !Waits(kv.WithContinuation(stream), all) {
		t.Error("a list, or a part of a stream, does not wait")
	}
	if Waits(kv.WithContinuation(list), all) || Waits(list, &kv.RangeRequest{Limit: 1}) {
		t.Error("the rest of a list waits, or a short range")
	}
}

// Gets that may be long don't wait for memory, but only a few are read without it.
func TestFewGetsAreReadWithoutMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := sized(Answers, 10<<20)
		ctx, _ := dial(t, l, "a:1")
		ConnOf(ctx).answers[Get].Store(2 << 20)
		l.Open(ctx, Answers).Set(8 << 20)
		var reading atomic.Int64
		var gets sync.WaitGroup
		gate := make(chan struct{})
		for range 100 {
			gets.Go(func() {
				req := kv.RangeRequest{Range: kv.PointRange([]byte("a"))}
				_, _, err := l.Range(ctx, &req, func() (kv.RangeResponse, error) {
					reading.Add(1)
					<-gate
					return kv.RangeResponse{}, nil
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		if synctest.Wait(); reading.Load() != rules[Guesses].callerMax {
			t.Errorf("%d are read", reading.Load())
		}
		close(gate)
		gets.Wait()
	})
}

func TestUnreadStreamCountsWhatItShared(t *testing.T) {
	l := NewLedger(Config{})
	u := l.NewUnread(t.Context())
	const bytes, reserved = 1 << 20, 1 << 10
	u.Reserve(2 * reserved)
	u.Sending(bytes, reserved)
	for _, want := range []int64{0, 0, 2 * bytes} {
		if u.Tick(func() int { return bytes - reserved }); l.books[Events].total != want {
			t.Errorf("it holds %d, not %d", l.books[Events].total, want)
		}
	}
	if u.Sending(bytes, reserved); l.books[Events].total != 0 {
		t.Errorf("once it is read, it holds %d", l.books[Events].total)
	}
}

// The APIs have one limit, and the ledger shows who fills it.
func TestAPIsShareAPort(t *testing.T) {
	l := NewLedger(Config{})
	ctx, _ := dial(t, l, "a:1")
	_, first := l.PortLimiters()
	_, second := l.PortLimiters()
	for first.Admit(AccountOf(ctx), ConnOf(ctx), 1<<20) != nil {
	}
	if second.Admit(AccountOf(ctx), ConnOf(ctx), 1<<20) != nil {
		t.Error("the second API has more room")
	}
	if requests, bytes := second.Stats(); requests.Refused != 1 || bytes.Live != 0 {
		t.Errorf("the second API has %+v and %+v", requests, bytes)
	}
	want := kv.Holder{Name: "address a", Requests: 32, RequestBytes: 32 << 20, Connections: 1}
	if got := l.Holders(); !slices.Equal(got, []kv.Holder{want}) {
		t.Errorf("the holders are %+v", got)
	}
}

// Long messages have taken all. Renewals still pass, until their connection has many waiting.
func TestTinyMessagesOverdraw(t *testing.T) {
	l := sized(Messages, 1<<20)
	loud, _ := dial(t, l, "a:1")
	quiet, _ := dial(t, l, "a:2")
	l.Open(loud, Messages).Set(1 << 20)
	for ctx, want := range map[context.Context]int{loud: unrecordedBytes / 64, quiet: 1024} {
		call, _ := l.Begin(ctx, Calls)
		passed := 0
		for call.Reserve(64) == nil {
			passed++
		}
		if call.End(64 * passed); passed != want {
			t.Errorf("%d pass, not %d", passed, want)
		}
	}
	if total := l.books[Messages].total; total != 1<<20 {
		t.Errorf("%d bytes are left", total)
	}
}
