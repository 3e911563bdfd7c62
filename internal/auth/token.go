package auth

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"time"
)

// A token is stateless: it holds the user name and expiry, signed with Tables.TokenKey.
// The signature also covers the user's password hash, so a password change invalidates
// all earlier tokens.
//
//	base64url( expiry in seconds, 8 bytes | signature, 32 bytes | user name )

const (
	tokenKeyBytes  = 32
	expiryBytes    = 8
	signatureBytes = sha256.Size
)

// NewTokenKey makes a key to sign tokens with.
func NewTokenKey() []byte {
	key := make([]byte, tokenKeyBytes)
	_, _ = rand.Read(key) // it never fails
	return key
}

// newToken makes a token for a user.
func newToken(key []byte, u *User, expiry time.Time) string {
	token := binary.BigEndian.AppendUint64(nil, uint64(expiry.Unix()))
	token = append(token, sign(key, token, u)...)
	return base64.RawURLEncoding.EncodeToString(append(token, u.Name...))
}

func sign(key, expiry []byte, u *User) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write(expiry)
	mac.Write(binary.BigEndian.AppendUint64(nil, uint64(len(u.PasswordHash))))
	mac.Write(u.PasswordHash)
	mac.Write([]byte(u.Name))
	return mac.Sum(nil)
}

// tokenUser returns the user of a token. It returns ErrToken if that is not valid.
func tokenUser(t *Tables, token string, now time.Time) (User, error) {
	data, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(data) <= expiryBytes+signatureBytes {
		return User{}, ErrToken
	}
	expiry, signature := data[:expiryBytes], data[expiryBytes:expiryBytes+signatureBytes]
	u, err := t.User(string(data[expiryBytes+signatureBytes:]))
	if err != nil || len(t.TokenKey) == 0 || !hmac.Equal(signature, sign(t.TokenKey, expiry, &u)) ||
		now.Unix() >= int64(binary.BigEndian.Uint64(expiry)) {
		return User{}, ErrToken
	}
	return u, nil
}
