package auth_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/auth/fakehost"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// TestTokenInUseStaysValid has three tokens of the same user and second.
func TestTokenInUseStaysValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = time.Minute
		host := &fakehost.Host{Store: kvfake.New()}
		start := func() *auth.Keeper {
			k := auth.NewKeeper(host, slog.New(slog.DiscardHandler), auth.Policy{TokenTTL: ttl})
			t.Cleanup(k.Close)
			return k
		}
		k, other := start(), start()
		c := &cluster{t: t, here: auth.NewGuard(host, k)}
		c.enable()
		signIn := func() (newCall func() context.Context) {
			token, err := k.SignIn(t.Context(), "root", "root")
			if err != nil {
				t.Fatal(err)
			}
			return func() context.Context {
				return auth.NewContext(t.Context(), auth.Credentials{Token: token})
			}
		}
		use := func(ctx context.Context, what string, want error) {
			t.Helper()
			ctx, err := k.ForWatch(ctx, kv.Range{})
			if err = errors.Join(err, k.RequireUser(ctx)); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", what, err, want)
			}
		}
		busy, idle, stream := signIn(), signIn(), signIn()()
		use(stream, "a new stream", nil)
		for range 3 {
			time.Sleep(ttl - time.Second)
			use(busy(), "a token in use", nil)
		}
		use(idle(), "a token that was never used", auth.ErrToken)
		time.Sleep(ttl / 2)
		k.Close()
		k, c.here = other, auth.NewGuard(host, other)
		use(busy(), "on another node", nil)
		k = start()
		use(busy(), "after a restart", nil)
		time.Sleep(ttl + time.Second)
		use(busy(), "a token that is no longer used", auth.ErrToken)
		use(stream, "a stream that was quiet", nil)
		c.change(auth.SetPassword("root", hash(t, "new")))
		use(stream, "a stream after a change of the password", auth.ErrToken)
	})
}
