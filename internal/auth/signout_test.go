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
	"github.com/miruvor/miruvor/internal/testing/suite"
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

// signOuts signs a user in and out n times, and returns the sessions.
func (c *cluster) signOuts(user string, n int) (ended []context.Context) {
	c.t.Helper()
	for i := range n {
		ended = append(ended, c.session(user))
		if err := c.here.SignOut(ended[i]); err != nil {
			c.t.Fatal(err)
		}
	}
	return ended
}

func (c *cluster) expectEntries(want int) {
	c.t.Helper()
	tables, err := auth.ReadTables(c.t.Context(), c.store)
	if err != nil || len(tables.SignedOut) != want {
		c.t.Errorf("the record has %d sign-outs, want %d; %v", len(tables.SignedOut), want, err)
	}
}

func TestExpiredSignOutsMakeRoom(t *testing.T) {
	tokens, err := auth.NewJWT("HS256", []byte("secret"), nil)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		c := jwtGuards(t, tokens)
		c.signOuts("alice", 2)
		time.Sleep(time.Hour + 2*time.Minute)
		c.signOuts("alice", 1)
		c.expectEntries(1)
	})
}

// TestSignOutsAreBounded: at its limit a user loses all tokens until then, and no other user does.
func TestSignOutsAreBounded(t *testing.T) {
	suite.SkipIfQuick(t)
	withBothTokens(t, func(c *cluster, _ auth.Policy) {
		c.change(auth.GrantRole("alice", auth.Root))
		ended := c.signOuts("alice", 255)
		other := c.session("alice")
		c.signOuts("root", 1) // it takes two seconds, so that the next token differs
		root := c.session("root")
		ended = append(ended, c.signOuts("alice", 1)...)
		stream := watchA(c.t, c.there, other)
		defer stream.Close()

		ended = append(ended, c.signOuts("alice", 1)[0], other)
		for i, ctx := range ended {
			if err := readA(ctx, c.there); !errors.Is(err, auth.ErrToken) {
				c.t.Fatalf("token %d: %v", i, err)
			}
		}
		if _, err := stream.Next(other); !errors.Is(err, auth.ErrToken) {
			c.t.Errorf("the watch: %v", err)
		}
		fresh := c.session("alice")
		if err := errors.Join(readA(root, c.there), readA(fresh, c.there)); err != nil {
			c.t.Errorf("another user, or a new token: %v", err)
		}
		c.expectEntries(2)
	})
}
