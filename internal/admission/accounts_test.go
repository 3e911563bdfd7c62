package admission

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestLoneCallerTakesNoTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := newTestAccounts(kv.Share{}, kv.Share{})
		if time.Sleep(activeFor); a.TakesTurns() {
			t.Error("it takes turns with a caller who has left")
		}
		if a.all.NoteActive("b"); !a.TakesTurns() {
			t.Error("it ignores a caller at another node")
		}
	})
}

func TestRates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newTestAccounts(kv.Share{RequestsPerSecond: 10}, kv.Share{BytesPerSecond: 1000})
		transfer := func(w Work, response int64) error {
			turn, err := b.AwaitTurn(t.Context(), w)
			turn.End(Outcome{Served: true, Bytes: response})
			return err
		}
		for name, call := range map[string]func() error{
			"requests": func() error { return a.AwaitRequest(t.Context()) },
			"writes":   func() error { return transfer(Work{Kind: Write, Bytes: 100}, 0) },
			"events": func() error {
				if wait := new(EventPacer).Charge(b, 100); wait != nil {
					wait(t.Context(), func() {})
				}
				return nil
			},
			"lists": func() error { return transfer(Work{Kind: List}, 100) },
		} {
			time.Sleep(time.Hour) // saves up one second
			began := time.Now()
			for range 110 {
				if err := call(); err != nil {
					t.Fatal(name, err)
				}
			}
			if took := time.Since(began); took.Round(time.Second/4) != 10*time.Second {
				t.Errorf("%s take %v", name, took)
			}
		}
		large, next := transfer(largePut, 0), transfer(smallPut, 0)
		renewal := transfer(Work{Kind: Control, Vital: true}, 0)
		if large != nil || renewal != nil || !errors.Is(next, kv.ErrTooManyRequests) {
			t.Errorf("a large put: %v; the next: %v; a renewal: %v", large, next, renewal)
		}
	})
}

func TestFullPortAdmitsOthersUpToTheirPart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for bytes, limit := range map[int]int{0: 5000, 1 << 20: 32} {
			a, b := newTestAccounts(kv.Share{Weight: 3}, kv.Share{})
			p := NewPort(WriteBytes, time.Second, time.Now)
			fill := func(a *Account) (n int) {
				for p.Admit(a, bytes) != nil {
					n++
				}
				return n
			}
			if got := [...]int{fill(a), fill(b), fill(nil)}; got != [...]int{limit, limit / 4, 0} {
				t.Errorf("requests of %d bytes: %v are admitted", bytes, got)
			}
		}
	})
}

func TestUnreadResponsesHoldUpOnlyTheirCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newTestAccounts(kv.Share{}, kv.Share{})
		p, shard := NewPort(ReadBytes, target, time.Now), New(ReadBytes, target, time.Now)
		w := NewWaiters(t.Context(), p.Limiter().Bytes, time.Second)
		p.Admit(a, 0).Charge(int(ReadBytes.Max))
		for account, want := range map[*Account]error{a: kv.ErrTooManyRequests, b: nil} {
			ctx, began := WithAccount(t.Context(), account), time.Now()
			err := errors.Join(w.AwaitPort(ctx, false), w.Wait(ctx, shard, func() {}))
			if !errors.Is(err, want) || want == nil && time.Since(began) > 0 {
				t.Errorf("%s: %v after %v", account.name, err, time.Since(began))
			}
		}
	})
}

func TestPoolLeavesRoomForOthers(t *testing.T) {
	a, b := newTestAccounts(kv.Share{}, kv.Share{})
	whole := NewPool(Streams, 160)
	part := whole.Part(80)
	fill := func(p *Pool, a *Account) (n int) {
		for p.Take(a) == nil {
			n++
		}
		return n
	}
	got := [4]int{fill(part, a), fill(whole, a), fill(whole, b)}
	part.Return(a, 60)
	if got[3] = fill(whole, b); got != [4]int{60, 60, 30, 45} {
		t.Errorf("they take %v", got)
	}
}
