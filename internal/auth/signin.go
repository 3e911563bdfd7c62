package auth

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
)

// signIn checks a password by the newest users or, without a quorum, by the last known ones. That
// grants nothing new: the node accepts the password itself for whatever it serves then, and each
// use of a token is checked against the user's current password.
func (k *Keeper) signIn(ctx context.Context, name, password string) (string, error) {
	patient, cancel := context.WithTimeout(ctx, k.signInWait())
	defer cancel()
	v, outage := k.newest(patient)
	if outage == nil {
		return k.issueToken(ctx, v, name, password)
	}
	if v = k.known.Load(); !k.canSign(v) || ctx.Err() != nil {
		return "", outage
	}
	token, err := k.issueToken(ctx, v, name, password)
	if errors.Is(err, ErrSignIn) { // not final, so that clients try another node
		return "", fmt.Errorf("the user name or password is wrong, or newer than this node "+
			"knows: %w", outage)
	}
	return token, err
}

// signInWait returns how long to wait for the newest users: for an election, but not again and
// again during an outage.
func (k *Keeper) signInWait() time.Duration {
	if v := k.known.Load(); k.canSign(v) {
		outage := time.Since(later(v.confirmed, k.startedAt))
		return max(k.policy.Timers.Beyond(pollTimeout), newestTimeout-outage)
	}
	return newestTimeout
}

// canSign reports whether v is enough to issue tokens.
func (k *Keeper) canSign(v *view) bool {
	return v != nil && v.tables.Enabled && (k.policy.JWT != nil || len(v.tables.TokenKey) > 0)
}

func (k *Keeper) issueToken(
	ctx context.Context, v *view, name, password string,
) (token string, err error) {
	if !v.tables.Enabled {
		return "", ErrNotEnabled
	}
	if k.policy.JWT == nil {
		if v, err = k.withTokenKey(ctx, v); err != nil {
			return "", err
		}
	}
	u, err := k.passwords.user(ctx, &v.tables, name, password)
	if err != nil {
		if errors.Is(err, ErrSignIn) {
			k.log.Warn("a wrong password was given", "user", name)
		}
		return "", err
	}
	account, _ := v.tables.shareOf(&u) // a client may sign in, and never call again
	if err := admission.ConnOf(ctx).Claim(k.passwords.ledger.Of(account)); err != nil {
		return "", err
	}
	expiry := k.nextExpiry(&v.tables, u.Name)
	if k.policy.JWT != nil {
		return k.policy.JWT.sign(u.Name, v.tables.Revision, expiry)
	}
	return newToken(v.tables.TokenKey, &u, expiry), nil
}
