package auth

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/miruvor/miruvor/internal/admission"
)

// A repeated wrong password needs no bcrypt slot, and says nothing about another hash.
func TestPasswordIsCheckedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ledger := admission.NewLedger(admission.Config{})
		p := newPasswords(BcryptCostMin, ledger)
		hash, _ := hashPassword("new", BcryptCostMin)
		changed, _ := hashPassword("old", BcryptCostMin)
		for range 2 {
			right := p.check(t.Context(), "ann", hash, "new")
			wrong := p.check(t.Context(), "ann", hash, "old")
			right = errors.Join(right, p.check(t.Context(), "ann", changed, "old"))
			if right != nil || !errors.Is(wrong, ErrSignIn) {
				t.Errorf("the right ones: %v; the wrong one: %v", right, wrong)
			}
			ledger.SetSize(admission.PasswordChecks, 0)
		}
	})
}

func TestRootIsCheckedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ledger := admission.NewLedger(admission.Config{})
		ledger.SetSize(admission.PasswordChecks, 1)
		p, order := newPasswords(BcryptCostMin, ledger), make(chan string, 4)
		running, _ := p.begin(t.Context(), "")
		for _, name := range []string{"ann", "bob", Root, Root} {
			go func() {
				check, _ := p.begin(t.Context(), name)
				order <- name
				check.Release()
			}()
			synctest.Wait()
		}
		running.Release()
		for i, want := range []string{Root, "ann", "bob", Root} {
			if got := <-order; got != want {
				t.Errorf("number %d is %s, not %s", i, got, want)
			}
		}
	})
}
