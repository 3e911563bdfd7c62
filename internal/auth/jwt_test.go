package auth_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// jwtGuards are two nodes of a cluster whose tokens are JSON Web Tokens.
func jwtGuards(t *testing.T, tokens *auth.JWT) *cluster {
	store := kvfake.New()
	guard := func() *auth.Guard {
		policy := auth.Policy{JWT: tokens, TokenTTL: time.Minute}
		k := auth.NewKeeper(store, slog.New(slog.DiscardHandler), policy)
		t.Cleanup(k.Close)
		return auth.NewGuard(store, k)
	}
	c := &cluster{t, store, guard(), guard()}
	synctest.Wait()
	c.enable()
	return c
}

// TestJWTEnds: a token is valid on all nodes until it expires. After a change of the
// users and roles it is not valid for keys, and after a change of the password not at
// all.
func TestJWTEnds(t *testing.T) {
	tokens, err := auth.NewJWT("HS256", []byte("secret"), nil)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		c := jwtGuards(t, tokens)
		signIn := func() auth.Credentials {
			token, err := c.here.SignIn(t.Context(), "root", "root")
			if err != nil {
				t.Fatal(err)
			}
			return auth.Credentials{Token: token}
		}
		use := func(what string, shown auth.Credentials, wantKeys, wantUsers error) {
			t.Helper()
			ctx := auth.NewContext(t.Context(), shown)
			_, err := c.there.Range(ctx, kv.RangeRequest{Range: kv.PointRange([]byte("a"))})
			if !errors.Is(err, wantKeys) {
				t.Errorf("%s, for keys: %v", what, err)
			}
			if _, err := c.there.Tables(ctx, nil); !errors.Is(err, wantUsers) {
				t.Errorf("%s, for users: %v", what, err)
			}
		}
		token := signIn()
		use("a new token", token, nil, nil)
		time.Sleep(time.Minute)
		use("a token of a minute ago", token, auth.ErrToken, auth.ErrToken)

		token = signIn()
		c.change(auth.AddRole("other"))
		time.Sleep(time.Second) // the other node looks twice a second
		use("after a change", token, auth.ErrTokenRevision, nil)
		use("signed in after a change", signIn(), nil, nil)

		token = signIn()
		c.change(auth.SetPassword("root", hash(t, "root")))
		use("after a new password", token, auth.ErrTokenRevision, auth.ErrTokenRevision)

		token = signIn()
		c.change(auth.DeleteUser("alice"), auth.AddUser("alice", hash(t, "alice")))
		time.Sleep(time.Second)
		use("after another user has a new password", token, auth.ErrTokenRevision, nil)
	})
}

// TestForgedJWT: what others sign, or nobody, does not count, nor do claims that say too
// little.
func TestForgedJWT(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	public := publicPEM(t, key)
	tokens, err := auth.NewJWT("", nil, public)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		c := jwtGuards(t, tokens)
		enabled, revision, err := c.here.State(t.Context())
		if err != nil || !enabled {
			t.Fatal(enabled, err)
		}
		_, err = c.here.SignIn(t.Context(), "root", "root")
		if !errors.Is(err, auth.ErrVerifyOnly) {
			t.Errorf("sign in without a private key: %v", err)
		}
		by, good := jwt.SigningMethodES256, jwt.MapClaims{"username": "root", "revision": revision}
		const nobody = jwt.UnsafeAllowNoneSignatureType
		without := func(claim string) jwt.MapClaims {
			claims := maps.Clone(good)
			delete(claims, claim)
			return claims
		}
		with := func(claim string, value any) jwt.MapClaims {
			claims := maps.Clone(good)
			claims[claim] = value
			return claims
		}
		for what, test := range map[string]struct {
			method jwt.SigningMethod
			key    any
			claims jwt.MapClaims
			want   error
		}{
			"right":       {by, key, good, nil},
			"unsigned":    {jwt.SigningMethodNone, nobody, good, auth.ErrToken},
			"HMAC":        {jwt.SigningMethodHS256, public, good, auth.ErrToken},
			"no user":     {by, key, without("username"), auth.ErrToken},
			"nobody":      {by, key, with("username", "x"), kv.ErrPermissionDenied},
			"no revision": {by, key, without("revision"), auth.ErrToken},
			"negative":    {by, key, with("revision", -1), auth.ErrToken},
			"later":       {by, key, with("revision", 1<<40), auth.ErrTokenRevision},
			"too high":    {by, key, with("revision", 1e300), auth.ErrToken},
			"not yet":     {by, key, with("nbf", time.Now().Unix()+60), auth.ErrToken},
		} {
			token, err := jwt.NewWithClaims(test.method, test.claims).SignedString(test.key)
			if err != nil {
				t.Fatal(err)
			}
			ctx := auth.NewContext(t.Context(), auth.Credentials{Token: token})
			for range 2 { // the second time the signature is known
				_, err = c.there.Range(ctx, kv.RangeRequest{Range: kv.PointRange([]byte("a"))})
				if !errors.Is(err, test.want) {
					t.Errorf("%s: %v, want %v", what, err, test.want)
				}
			}
		}
	})
}

func publicPEM(t *testing.T, key *ecdsa.PrivateKey) []byte {
	t.Helper()
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
}

// TestJWTKeys: keys that can't work are refused at the start.
func TestJWTKeys(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	other, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	// As openssl ecparam -genkey writes it.
	private := append(pem.EncodeToMemory(&pem.Block{Type: "EC PARAMETERS", Bytes: []byte{6, 0}}),
		pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})...)
	for _, test := range []struct {
		name, algorithm string
		private, public []byte
		want            string
	}{
		{"both", "ES384", private, publicPEM(t, key), ""},
		{"by the key", "", private, nil, ""},
		{"none", "ES384", nil, nil, "neither"},
		{"others", "ES384", private, publicPEM(t, other), "not that of the private key"},
		{"curve", "ES256", private, nil, "ES256 does not fit the key, which is for ES384"},
		{"swapped", "ES384", publicPEM(t, key), nil, "no PEM file with a private key"},
		{"a secret", "", []byte("secret"), nil, "a secret needs HS256"},
		{"no secret", "HS256", nil, publicPEM(t, key), "needs a secret"},
	} {
		_, err := auth.NewJWT(test.algorithm, test.private, test.public)
		if test.want == "" && err != nil ||
			test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s: %v", test.name, err)
		}
	}
}
