package auth

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

const (
	// signOutsMax bounds a user's entries in Tables.SignedOut, so that no user fills the record.
	signOutsMax = 256
	// signOutSlack keeps an entry beyond its token's expiry, for nodes whose clocks are behind.
	signOutSlack = time.Hour
)

// signOut is a token that has ended before its time.
type signOut struct {
	User string `json:"user"`
	// Expiry is the Unix time from which the token is invalid anyway, 0 for never.
	Expiry int64 `json:"expiry,omitempty"`
	// Until is set only under idOfUser. It ends all tokens of the user that were issued with an
	// expiry up to this Unix time.
	Until int64 `json:"until,omitempty"`
}

// SignOut ends the caller's token, and the watches that use it. It returns once no node accepts
// the token. The user's other tokens stay valid, unless it has reached signOutsMax.
func (k *Keeper) SignOut(ctx context.Context) error {
	ctx, a := k.audit(ctx, "SignOut")
	return a.end(k.signOut(ctx))
}

func (k *Keeper) signOut(ctx context.Context) error {
	token := sessionOf(ctx).credentials().Token
	var tenants []kv.ShardID
	made, err := k.commit(ctx, func(v *view) (after Tables, err error) {
		if !v.tables.Enabled {
			return after, ErrNotEnabled
		}
		err = k.checkIn(ctx, v, func(u *User, r *rights) (err error) {
			if u.Tenant != "" {
				tenants = []kv.ShardID{r.home.Shard}
			}
			after, err = k.withoutToken(v.tables, u.Name, token)
			return err
		})
		return after, err
	})
	if err != nil {
		return err
	}
	done := time.Now()
	if _, err := k.fetch(ctx, k.fetches.Load()); err == nil && k.hasOnlyView(ctx) {
		return nil
	}
	return k.awaitViews(ctx, revocation{made.version, done, true, tenants})
}

// withoutToken returns tables in which a valid token is signed out. It drops the entries of expired
// tokens. The revision stays, since a new one would end all JSON Web Tokens.
func (k *Keeper) withoutToken(t Tables, user, token string) (Tables, error) {
	if token == "" {
		return t, kv.Invalid("only a token can be signed out, and the request has none")
	}
	if k.host != nil {
		if err := feature.SignOuts.Check(k.host.Level()); err != nil {
			return t, err
		}
	}
	now := sched.Now(k.records)
	kept := map[tokenID]signOut{idOfToken(token): {User: user, Expiry: k.lastExpiry(token, now)}}
	for id, s := range t.SignedOut {
		expiry := later(time.Unix(s.Expiry, 0), k.renewals.storedExpiry(id))
		if s.Expiry == 0 || !now.After(expiry.Add(signOutSlack)) {
			kept[id] = s
		}
	}
	if countSignOuts(kept, user) > signOutsMax { // one entry ends all tokens issued until now
		until := k.nextExpiry(&t, user).Add(time.Second - 1).Unix()
		maps.DeleteFunc(kept, func(_ tokenID, s signOut) bool {
			return s.User == user && s.Expiry != 0 && s.Expiry <= until
		})
		kept[idOfUser(user)] = signOut{User: user, Until: until}
	}
	if countSignOuts(kept, user) > signOutsMax {
		return t, fmt.Errorf("%w: user %q has signed out %d tokens that last longer than "+
			"token-ttl; a new password ends all of its tokens", ErrNotAllowed, user, signOutsMax)
	}
	t.SignedOut = kept
	return t, nil
}

func countSignOuts(all map[tokenID]signOut, user string) (n int) {
	for _, s := range all {
		if s.User == user && s.Until == 0 {
			n++
		}
	}
	return n
}

// nextExpiry returns the expiry for a new token of a user. No sign-out covers it.
func (k *Keeper) nextExpiry(t *Tables, user string) time.Time {
	until := t.SignedOut[idOfUser(user)].Until
	return later(sched.Now(k.records).Add(k.policy.tokenTTL()), time.Unix(until+1, 0))
}

// lastExpiry returns signOut.Expiry for a valid token. Its uses until now may have extended it.
func (k *Keeper) lastExpiry(token string, now time.Time) int64 {
	_, expiry := k.issuedAs(token)
	if k.policy.JWT != nil {
		return expiry
	}
	return max(expiry, now.Add(k.policy.tokenTTL()).Unix())
}

// issuedAs returns the user and the Unix time of expiry, 0 for never, that a token states. The
// token may be invalid.
func (k *Keeper) issuedAs(token string) (user string, expiry int64) {
	if k.policy.JWT != nil {
		return k.policy.JWT.issuedAs(token)
	}
	data, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(data) < headBytes+signatureBytes {
		return "", 0
	}
	return string(data[headBytes+signatureBytes:]), expiryOf(data)
}

// isSignedOut reports whether Tables.SignedOut ends a token, which may be empty or invalid.
func (k *Keeper) isSignedOut(t *Tables, token string) bool {
	if len(t.SignedOut) == 0 || token == "" {
		return false
	}
	_, found := t.SignedOut[idOfToken(token)]
	user, expiry := k.issuedAs(token)
	return found || expiry != 0 && expiry <= t.SignedOut[idOfUser(user)].Until
}

// forgetSignOuts drops the entries of a user whose new password has ended all earlier tokens.
func (t *Tables) forgetSignOuts(user string) {
	t.SignedOut = maps.Clone(t.SignedOut)
	maps.DeleteFunc(t.SignedOut, func(_ tokenID, s signOut) bool { return s.User == user })
}

// idOfUser returns the ID of the entry with signOut.Until.
func idOfUser(name string) tokenID { return idOfToken("user " + name + ".") }

// idOfToken returns the same ID for all spellings of a token. That of a JSON Web Token comes from
// the signed part: whoever has an ECDSA signature can make a second one.
func idOfToken(token string) tokenID {
	if dot := strings.LastIndexByte(token, '.'); dot >= 0 {
		sum := sha256.Sum256([]byte(token[:dot]))
		return tokenID(binary.BigEndian.Uint64(sum[:]))
	}
	data, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(data) < headBytes+signatureBytes {
		return 0
	}
	return tokenID(binary.BigEndian.Uint64(data[headBytes:]))
}
