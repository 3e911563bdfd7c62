package archive

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

func (c *cluster) Record(ctx context.Context, name kv.RecordName, known uint64) (kv.Record, error) {
	if name != kv.RecordAuth || c.tenantErr.Load() == nil {
		return c.Store.Record(ctx, name, known)
	}
	tenants := []auth.Tenant{{Name: "shop", Shard: kv.FirstTenant}}
	data, err := json.Marshal(auth.Tables{Tenants: tenants})
	return kv.Record{Version: 1, Data: data}, err
}

func (*cluster) TenantShards(context.Context, bool) ([]kv.TenantShard, error) {
	return []kv.TenantShard{{ID: kv.FirstTenant}}, nil
}

func (c *cluster) Tenant(context.Context, kv.ShardID) (kv.Tenant, error) {
	return nil, *c.tenantErr.Load()
}

// Backups go on without such a tenant, and the earlier ones stay.
func TestUnreadableTenant(t *testing.T) {
	for _, cause := range []error{
		kv.ErrNoLeader, kv.ErrTenantLost, kv.ErrTenantNotFound, kv.ErrCompacted,
	} {
		testUnreadableTenant(t, cause)
	}
}

func testUnreadableTenant(t *testing.T, cause error) {
	to, err := New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		c, stop := schedule(t, Plan{To: to, Every: time.Hour, Keep: time.Hour})
		defer stop()
		time.Sleep(30 * time.Minute)
		c.tenantErr.Store(&cause)
		time.Sleep(4 * time.Hour)
		files, err := to.List(t.Context())
		problem := c.scheduler.Status().Problem
		if err != nil || len(files) != 5 || !strings.Contains(problem, `"shop"`) {
			t.Errorf("%v: %d backups, %v; the problem is %q", cause, len(files), err, problem)
		}
	})
}
