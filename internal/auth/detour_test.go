package auth_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// promoted is a store whose first transaction meets a promotion, during which meanwhile runs.
type promoted struct {
	*kvfake.Store
	meanwhile func()
}

func (p *promoted) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	meanwhile := p.meanwhile
	if p.meanwhile = nil; meanwhile == nil {
		return p.Store.Txn(ctx, req)
	}
	return kv.TxnResponse{}, &kv.Detour{Cause: kv.ErrFenced, Wait: func(time.Time) error {
		meanwhile()
		return nil
	}}
}

func TestHeldWriteIsCheckedAgain(t *testing.T) {
	for name, want := range map[string]error{"kept": nil, "revoked": kv.ErrPermissionDenied} {
		inCluster(t, func(c *cluster) {
			c.enable()
			c.change(auth.GrantRole("alice", auth.Root))
			g := auth.NewGuard(&promoted{c.store, func() {
				if want != nil {
					c.change(auth.RevokeRole("alice", auth.Root))
				}
			}}, c.here.Keeper)
			_, err := kv.Put(as(c.t.Context(), "alice"), g, kv.PutRequest{Key: []byte("a")})
			if !errors.Is(err, want) {
				c.t.Errorf("the role is %s: got %v, want %v", name, err, want)
			}
		})
	}
}
