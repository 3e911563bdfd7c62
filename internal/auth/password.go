package auth

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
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

// passwords checks passwords. A check by bcrypt is slow, and some callers send their password with
// every request, or repeat a wrong one. So the results are cached by a keyed hash.
type passwords struct {
	key []byte
	// decoy is checked if a user has no hash, to keep the timing the same.
	decoy []byte
	// ledger limits concurrent bcrypt runs, so that password guessing can't take all CPUs.
	ledger *admission.Ledger
	// repeating counts the calls in delayRepeat.
	repeating atomic.Int64

	mu sync.Mutex
	// They are apart, so that wrong passwords evict no right ones.
	right, wrong map[attempt]bool
}

// attempt is the keyed hash of a name, its stored hash and a password.
type attempt [sha256.Size]byte

const (
	cacheEntriesMax = 10_000
	// A node answers a repeated wrong password about every repeatInterval, but each within
	// repeatPauseMax.
	repeatInterval = 5 * time.Millisecond
	repeatPauseMax = 3 * time.Second
)

func newPasswords(cost int, ledger *admission.Ledger) *passwords {
	return &passwords{
		key: NewTokenKey(), decoy: fmt.Appendf(nil, decoyHash, cost), ledger: ledger,
		right: map[attempt]bool{}, wrong: map[attempt]bool{},
	}
}

// begin waits until the caller may run bcrypt. The user names of one caller take turns.
// Root goes first, since it has to mend whatever makes the others fail.
func (p *passwords) begin(ctx context.Context, name string) (*admission.Hold, error) {
	check, key := p.ledger.Open(ctx, admission.PasswordChecks), any(name)
	if name == Root {
		key = admission.Ahead{}
	}
	if check.Await(ctx, key, 1) != nil {
		return nil, fmt.Errorf("%w: too many passwords are being checked", kv.ErrTimeout)
	}
	return check, nil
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
	return u, p.check(ctx, name, u.PasswordHash, password)
}

// check returns ErrSignIn if it is not the password with that hash.
func (p *passwords) check(ctx context.Context, name string, hash []byte, password string) error {
	mac := hmac.New(sha256.New, p.key)
	fmt.Fprintf(mac, "%q%q%s", name, hash, password)
	tried := attempt(mac.Sum(nil))
	isRight, isKnown := p.result(tried)
	if !isKnown {
		check, err := p.begin(ctx, name)
		if err != nil {
			return err
		}
		if isRight, isKnown = p.result(tried); !isKnown { // another call may have checked it
			isRight = bcrypt.CompareHashAndPassword(hash, []byte(password)) == nil
			p.remember(tried, isRight)
		}
		check.Release()
	}
	if isRight {
		return nil
	}
	if isKnown {
		p.delayRepeat(ctx)
	}
	return ErrSignIn
}

// delayRepeat waits longer the more others do, so that all together take little CPU time.
func (p *passwords) delayRepeat(ctx context.Context) {
	defer p.repeating.Add(-1)
	pause := time.Duration(p.repeating.Add(1)) * repeatInterval
	sched.RealTime{}.Sleep(ctx, min(pause, repeatPauseMax))
}

func (p *passwords) result(tried attempt) (isRight, isKnown bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.right[tried], p.right[tried] || p.wrong[tried]
}

func (p *passwords) remember(tried attempt, isRight bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	cache := p.wrong
	if isRight {
		cache = p.right
	}
	if len(cache) >= cacheEntriesMax {
		clear(cache)
	}
	cache[tried] = true
}
