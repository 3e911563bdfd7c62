package auth

import (
	"crypto/rand"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/miruvor/miruvor/internal/kv"
)

// JWT signs and verifies JSON Web Tokens as etcd does: with the claims username,
// revision (of the users and roles) and exp. Its methods are safe for concurrent use.
type JWT struct {
	method jwt.SigningMethod
	// signKey is nil if tokens can only be verified.
	signKey, verifyKey any
	parser             *jwt.Parser

	mu sync.Mutex
	// verified caches the claims of tokens with a valid signature. Verification takes up
	// to a millisecond, and clients send their token with every request.
	verified map[string]jwt.MapClaims
}

// claim names in tokens.
const (
	claimUser     = "username"
	claimRevision = "revision"
	claimExpiry   = "exp"
	// claimID tells apart the tokens that a user gets in one second, so that one can end alone.
	claimID = "jti"
)

func newJWT(method jwt.SigningMethod, signKey, verifyKey any) *JWT {
	return &JWT{
		method: method, signKey: signKey, verifyKey: verifyKey,
		parser:   jwt.NewParser(jwt.WithValidMethods([]string{method.Alg()})),
		verified: map[string]jwt.MapClaims{},
	}
}

// sign makes a token. It returns ErrVerifyOnly without a private key.
func (j *JWT) sign(user string, revision uint64, expiry time.Time) (string, error) {
	if j.signKey == nil {
		return "", ErrVerifyOnly
	}
	return jwt.NewWithClaims(j.method, jwt.MapClaims{
		claimUser: user, claimRevision: revision, claimExpiry: expiry.Unix(), claimID: rand.Text(),
	}).SignedString(j.signKey)
}

// verify returns the user that a token names, and the revision of the users and roles that
// it was made at. It returns ErrToken if the token is not valid.
func (j *JWT) verify(token string, now time.Time) (user string, revision uint64, err error) {
	claims, err := j.claims(token)
	clock := jwt.WithTimeFunc(func() time.Time { return now })
	if err != nil || jwt.NewValidator(clock).Validate(claims) != nil {
		return "", 0, ErrToken
	}
	user, isText := claims[claimUser].(string)
	number, isNumber := claims[claimRevision].(float64)
	if !isText || !isNumber || number < 0 || number >= math.MaxInt64 {
		return "", 0, ErrToken
	}
	return user, uint64(number), nil
}

// issuedAs returns the user of a token, and the Unix time at which it expires, 0 for never.
func (j *JWT) issuedAs(token string) (user string, expiry int64) {
	claims, _ := j.claims(token) // an invalid token has none
	user, _ = claims[claimUser].(string)
	seconds, _ := claims[claimExpiry].(float64)
	return user, int64(min(seconds, 1<<40))
}

// caller returns the user of a token.
func (j *JWT) caller(t *Tables, token string, now time.Time) (caller, error) {
	name, revision, err := j.verify(token, now)
	if err != nil {
		return caller{}, err
	}
	outdated := revision != t.Revision
	u, err := t.User(name)
	switch {
	case outdated && (err != nil || revision < u.PasswordRevision):
		return caller{}, ErrTokenRevision
	case err != nil:
		return caller{}, kv.Because(kv.ErrPermissionDenied,
			"the token is for %q, and there is no such user", name)
	}
	// Otherwise each new tenant would make the clients of all others sign in again.
	return caller{u, outdated && (u.Tenant == "" || revision > t.Revision)}, nil
}

// claims returns the claims of a token with a valid signature. The token may have
// expired.
func (j *JWT) claims(token string) (jwt.MapClaims, error) {
	j.mu.Lock()
	claims, known := j.verified[token]
	j.mu.Unlock()
	if known {
		return claims, nil
	}
	claims = jwt.MapClaims{}
	_, err := j.parser.ParseWithClaims(token, claims, func(*jwt.Token) (any, error) {
		return j.verifyKey, nil
	})
	if err != nil {
		return nil, errors.Join(ErrToken, err)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.verified) >= cacheEntriesMax {
		clear(j.verified)
	}
	j.verified[token] = claims
	return claims, nil
}
