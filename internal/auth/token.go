package auth

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"time"
)

// A token holds the user name and an expiry, signed with Tables.TokenKey, so every node can check
// it. The signature also covers the user's password hash, so a password change invalidates all
// earlier tokens. Use extends a token beyond its expiry: see renewals.
//
//	base64url( nonce, 3 bytes | expiry in seconds, 5 bytes | signature, 32 bytes | user name )
//
// The nonce tells apart the tokens that a user gets in one second.

const (
	tokenKeyBytes  = 32
	nonceBytes     = 3
	expiryBytes    = 5
	headBytes      = nonceBytes + expiryBytes
	signatureBytes = sha256.Size
)

// tokenID is the beginning of a token's signature. It is no secret.
type tokenID uint64

// verifiedToken is a token with a valid signature. It may have expired.
type verifiedToken struct {
	user   User
	id     tokenID
	expiry time.Time
}

// NewTokenKey makes a key to sign tokens with.
func NewTokenKey() []byte {
	key := make([]byte, tokenKeyBytes)
	_, _ = rand.Read(key) // it never fails
	return key
}

// newToken makes a token for a user.
func newToken(key []byte, u *User, expiry time.Time) string {
	token := appendExpiry(nil, expiry)
	_, _ = rand.Read(token[:nonceBytes]) // it never fails
	token = append(token, sign(key, token, u)...)
	return base64.RawURLEncoding.EncodeToString(append(token, u.Name...))
}

// appendExpiry appends 8 bytes with a time in seconds, rounded up.
func appendExpiry(buf []byte, expiry time.Time) []byte {
	return binary.BigEndian.AppendUint64(buf, uint64(expiry.Add(time.Second-1).Unix()))
}

func sign(key, head []byte, u *User) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write(head)
	mac.Write(binary.BigEndian.AppendUint64(nil, uint64(len(u.PasswordHash))))
	mac.Write(u.PasswordHash)
	mac.Write([]byte(u.Name))
	return mac.Sum(nil)
}

// verifyToken returns ErrToken unless a token is signed for a user's current password.
func verifyToken(t *Tables, token string) (verifiedToken, error) {
	data, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(data) <= headBytes+signatureBytes {
		return verifiedToken{}, ErrToken
	}
	head, signature := data[:headBytes], data[headBytes:headBytes+signatureBytes]
	u, err := t.User(string(data[headBytes+signatureBytes:]))
	if err != nil || len(t.TokenKey) == 0 || !hmac.Equal(signature, sign(t.TokenKey, head, &u)) {
		return verifiedToken{}, ErrToken
	}
	id := tokenID(binary.BigEndian.Uint64(signature))
	return verifiedToken{u, id, time.Unix(expiryOf(head), 0)}, nil
}

// expiryOf returns the Unix time in the head of a token.
func expiryOf(head []byte) int64 {
	return int64(binary.BigEndian.Uint64(head) % (1 << (8 * expiryBytes)))
}
