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
		if a.ledger.NoteActive("b"); !a.TakesTurns() {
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
			_, p := a.ledger.PortLimiters()
			fill := func(a *Account) (n int) {
				for p.Admit(a, nil, bytes) != nil {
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
