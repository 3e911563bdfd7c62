package auth

import (
	"errors"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"
)

// TestDecoyHash: it is compared as a real hash is, and fits no password.
func TestDecoyHash(t *testing.T) {
	cost, err := bcrypt.Cost(newPasswords(10, nil).decoy)
	if err != nil || cost != 10 {
		t.Errorf("cost %d, %v", cost, err)
	}
	err = bcrypt.CompareHashAndPassword(newPasswords(10, nil).decoy, nil)
	if !errors.Is(err, bcrypt.ErrMismatchedHashAndPassword) {
		t.Error(err)
	}
}

func TestTokenNeedsItsKey(t *testing.T) {
	tables := Tables{TokenKey: NewTokenKey(), Users: []User{{Name: "u", PasswordHash: []byte("x")}}}
	expiry := time.Unix(1<<33, 0)
	token := newToken(tables.TokenKey, &tables.Users[0], expiry)
	got, err := verifyToken(&tables, token)
	if err != nil || got.user.Name != "u" || !got.expiry.Equal(expiry) {
		t.Errorf("user %q until %v, %v", got.user.Name, got.expiry, err)
	}
	tables.TokenKey = NewTokenKey()
	if _, err := verifyToken(&tables, token); !errors.Is(err, ErrToken) {
		t.Errorf("a token that another key signed: %v", err)
	}
}

// TestRenewalsAreBounded: a flood of tokens displaces an idle one, and not one that is in use.
func TestRenewalsAreBounded(t *testing.T) {
	r, now := renewals{due: expiries{}}, time.Now()
	use := func(id tokenID, after time.Duration) bool {
		return r.renew(&verifiedToken{id: id, expiry: now.Add(1)}, now.Add(after), time.Hour)
	}
	for id := range tokenID(3 * renewalsKept) {
		if use(id, 0); id%1000 == 0 {
			use(0, 0)
		}
	}
	busy, idle := use(0, time.Minute), use(1, time.Minute)
	if !busy || idle || len(r.due) > renewalsKept {
		t.Errorf("keeps the token in use: %v, the idle one: %v; %d are due", busy, idle, len(r.due))
	}
}
