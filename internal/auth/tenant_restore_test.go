package auth_test

import (
	"context"
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestRestoreWithoutFenceNeedsForce(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		old, err := h.here.CreateTenant(h.by("root"), auth.NewTenant{Name: "t"})
		h.is(err, nil)
		h.is(h.put("t", "a"), nil)
		h.mortal.leaderless.Store(true)
		empty := auth.NewTenant{Name: "t"}
		h.is(h.here.RestoreTenant(h.by("root"), empty, old.Shard), kv.ErrNoLeader)
		if h.count("t", "") != 1 {
			h.t.Error("the refused restore has replaced the keys")
		}
		empty.Force = true
		h.is(h.here.RestoreTenant(h.by("root"), empty, old.Shard), nil)
		if h.expectTenants(1); h.count("t", "") != 0 {
			h.t.Error("the old shard still serves")
		}
	})
}

func TestQuotaSetDuringRestoreStays(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		large := auth.NewTenant{Name: "t", QuotaBytes: 5 << 30}
		old, err := h.here.CreateTenant(h.by("root"), large)
		h.is(err, nil)
		expect := func(quota int64) {
			for _, s := range h.host.ShardMap().Tenants {
				if s.Tenant.QuotaBytes != quota {
					h.t.Errorf("%v has a quota of %d, want %d", s.ID, s.Tenant.QuotaBytes, quota)
				}
			}
		}
		raise := auth.TenantUpdate{QuotaBytes: new(int64(6 << 30))}
		restore := auth.NewTenant{Name: "t", Prepare: func(context.Context, kv.ShardID) error {
			expect(5 << 30)
			return h.there.UpdateTenant(h.by("root"), "t", raise)
		}}
		h.is(h.here.RestoreTenant(h.by("root"), restore, old.Shard), nil)
		expect(6 << 30)
	})
}
