package auth_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// withBothTokens runs a test with Miruvor's own tokens, and with JSON Web Tokens.
func withBothTokens(t *testing.T, test func(c *cluster, policy auth.Policy)) {
	t.Run("own", func(t *testing.T) {
		inCluster(t, func(c *cluster) {
			c.enable()
			test(c, auth.Policy{})
		})
	})
	t.Run("JWT", func(t *testing.T) {
		tokens, err := auth.NewJWT("HS256", []byte("secret"), nil)
		if err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			test(jwtGuards(t, tokens), auth.Policy{JWT: tokens})
		})
	})
}

// session signs in, and returns the token's context.
func (c *cluster) session(user string) context.Context {
	c.t.Helper()
	token, err := c.here.SignIn(c.t.Context(), user, user)
	if err != nil {
		c.t.Fatal(err)
	}
	return auth.NewContext(c.t.Context(), auth.Credentials{Token: token})
}

func readA(ctx context.Context, g *auth.Guard) error {
	_, err := g.Range(ctx, kv.RangeRequest{Range: kv.PointRange([]byte("a"))})
	return err
}

// TestSignOut: the token and its watch end on all nodes, and after a restart. Other tokens stay.
func TestSignOut(t *testing.T) {
	withBothTokens(t, func(c *cluster, policy auth.Policy) {
		ended := c.session("root")
		policy.TokenTTL = time.Hour // the fake store has no nonces, so the expiries must differ
		third := auth.NewKeeper(c.store, slog.New(slog.DiscardHandler), policy)
		defer third.Close()
		other := (&cluster{t: c.t, here: auth.NewGuard(c.store, third)}).session("root")
		stream := watchA(c.t, c.there, ended)
		defer stream.Close()
		if err := c.here.SignOut(ended); err != nil {
			c.t.Fatal(err)
		}
		restarted := auth.NewKeeper(c.store, slog.New(slog.DiscardHandler), policy)
		defer restarted.Close()
		for i, g := range []*auth.Guard{c.here, c.there, auth.NewGuard(c.store, restarted)} {
			if err := readA(ended, g); !errors.Is(err, auth.ErrToken) {
				c.t.Errorf("node %d, the token that was signed out: %v", i, err)
			}
			if err := readA(other, g); err != nil {
				c.t.Errorf("node %d, another token: %v", i, err)
			}
		}
		if _, err := stream.Next(ended); !errors.Is(err, auth.ErrToken) {
			c.t.Errorf("its watch: %v", err)
		}
		c.change(auth.AddUser("bob", nil))
		if err := readA(ended, c.here); !errors.Is(err, auth.ErrToken) {
			c.t.Errorf("after a change of the users: %v", err)
		}
	})
}

// TestSignOutsAreBounded: one user can't fill the record, and expired entries make room.
func TestSignOutsAreBounded(t *testing.T) {
	tokens, err := auth.NewJWT("HS256", []byte("secret"), nil)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		c := jwtGuards(t, tokens)
		for range 256 {
			if err := c.here.SignOut(c.session("alice")); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.here.SignOut(c.session("alice")); !errors.Is(err, auth.ErrNotAllowed) {
			t.Errorf("one too many: %v", err)
		}
		if err := c.here.SignOut(c.session("root")); err != nil {
			t.Errorf("another user: %v", err)
		}
		time.Sleep(time.Hour)
		if err := c.here.SignOut(c.session("alice")); err != nil {
			t.Errorf("after the first have expired: %v", err)
		}
	})
}
