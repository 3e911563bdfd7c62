package auth

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/crypto/bcrypt"

	"github.com/miruvor/miruvor/internal/kv"
)

// decoyHash is a well-formed bcrypt hash that matches no password. The verb is for the cost.
const decoyHash = "$2a$%02d$....................................................."

type newPasswordKey struct{}

// WithNewPassword returns the context for a Change that sets a password. A follower of etcd 3.4
// has to pass on the password itself.
func WithNewPassword(ctx context.Context, password string) context.Context {
	return context.WithValue(ctx, newPasswordKey{}, password)
}

// NewPassword returns the password of WithNewPassword, or "".
func NewPassword(ctx context.Context) string {
	password, _ := ctx.Value(newPasswordKey{}).(string)
	return password
}

// hashPassword returns the hash to store for a password, which may be empty, as in
// etcd.
func hashPassword(password string, cost int) ([]byte, error) {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), cost)
	if errors.Is(err, bcrypt.ErrPasswordTooLong) {
		return nil, kv.Invalid("password: it has %d bytes, the limit is 72", len(password))
	}
	if err != nil {
		return nil, fmt.Errorf("password: %w", err)
	}
	return hash, nil
}

// passwords checks passwords. A check by bcrypt is slow, and some callers send their
// password with every request, so correct ones are cached by a keyed hash.
type passwords struct {
	key []byte
	// decoy is checked if a user has no hash, to keep the timing the same.
	decoy []byte
	// checking limits concurrent bcrypt runs, so that password guessing can't take all CPUs.
	checking chan struct{}

	mu    sync.Mutex
	right map[[sha256.Size]byte]struct{}
}

const (
	checksMax       = 2
	cacheEntriesMax = 10_000
)

func newPasswords(cost int) *passwords {
	return &passwords{
		key: NewTokenKey(), decoy: fmt.Appendf(nil, decoyHash, cost),
		checking: make(chan struct{}, checksMax), right: map[[sha256.Size]byte]struct{}{},
	}
}

// begin acquires a bcrypt slot, which end releases.
func (p *passwords) begin(ctx context.Context) (end func(), err error) {
	select {
	case p.checking <- struct{}{}:
		return func() { <-p.checking }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: too many passwords are being checked", kv.ErrTimeout)
	}
}

// user authenticates a user, or returns ErrSignIn. It takes the same time for an unknown
// or passwordless user, to prevent user enumeration.
func (p *passwords) user(
	ctx context.Context, t *Tables, name, password string,
) (User, error) {
	u, err := t.User(name)
	if err != nil || len(u.PasswordHash) == 0 {
		u = User{PasswordHash: p.decoy}
	}
	return u, p.check(ctx, &u, password)
}

// check returns ErrSignIn if it is not the password of the user.
func (p *passwords) check(ctx context.Context, u *User, password string) error {
	mac := hmac.New(sha256.New, p.key)
	mac.Write(u.PasswordHash) // its length never changes
	mac.Write([]byte(password))
	known := [sha256.Size]byte(mac.Sum(nil))
	if p.isRight(known) {
		return nil
	}
	end, err := p.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	if p.isRight(known) { // another call has checked it meanwhile
		return nil
	}
	if bcrypt.CompareHashAndPassword(u.PasswordHash, []byte(password)) != nil {
		return ErrSignIn
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.right) >= cacheEntriesMax {
		clear(p.right)
	}
	p.right[known] = struct{}{}
	return nil
}

func (p *passwords) isRight(known [sha256.Size]byte) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, right := p.right[known]
	return right
}
