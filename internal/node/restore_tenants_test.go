package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

func TestRestoreTenantsOnMoreNodes(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testRestoreTenantsOnMoreNodes)
}

func testRestoreTenantsOnMoreNodes(t *testing.T) {
	ctx, old := t.Context(), newTenantCluster(t, 1, DurabilityMemory).nodes[0]
	putInto(t, old, "k", "default")
	var tables auth.Tables
	for i := range 3 {
		entry := auth.Tenant{Name: fmt.Sprint(i), Shard: addTenant(t, old, 1<<20+int64(i))}
		tables.Tenants = append(tables.Tenants, entry)
		tenant := tenantOn(t, old, entry.Shard)
		for range i + 1 {
			putInto(t, tenant, "k", entry.Name)
		}
		if _, err := tenant.LeaseGrant(ctx, kv.LeaseGrantRequest{ID: 7, TTL: 9000}); err != nil {
			t.Fatal(err)
		}
		if _, err := kv.Put(ctx, tenant, kv.PutRequest{Key: []byte("l"), Lease: 7}); err != nil {
			t.Fatal(err)
		}
	}
	const lost = kv.FirstTenant + 3
	tables.Tenants = append(tables.Tenants, auth.Tenant{Name: "lost", Shard: lost})
	var file bytes.Buffer
	_, err := backup.Write(ctx, old, &file, backup.Options{
		Tenants: old, Users: func(context.Context) (*auth.Tables, error) { return &tables, nil },
	})
	if err != nil {
		t.Fatal(err)
	}

	c := restoredCluster(t, original{file: file.Bytes()}, 5, Cluster{}, repair.Backup{Bump: 100})
	n := c.nodes[4] // it lacks the system shard
	wantContents(t, n, "r102 k=default")
	if _, err := n.Tenant(ctx, lost); !errors.Is(err, kv.ErrTenantLost) {
		t.Errorf("the tenant that the backup has omitted: %v", err)
	}
	for i, entry := range tables.Tenants[:3] {
		tenant := tenantOn(t, n, entry.Shard)
		wantContents(t, tenant, fmt.Sprintf("r%d k=%d l=", 103+i, i))
		if _, err := tenant.LeaseRevoke(ctx, 7); err != nil {
			t.Fatal(err)
		}
		wantContents(t, tenant, fmt.Sprintf("r%d k=%d", 104+i, i))
		if st, err := tenant.Status(ctx); st.Storage.QuotaBytes != 1<<20+int64(i) {
			t.Errorf("quota of %d bytes, %v", st.Storage.QuotaBytes, err)
		}
	}
	wantContents(t, tenantOn(t, n, addTenant(t, n, 0)), "r1")
}
