package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/testing/history"
	"github.com/miruvor/miruvor/internal/testing/history/drive"
)

// tenants are those of a run beside the default tenant. Each has a load on the same keys, and a
// history that is judged alone.
type tenants struct {
	run *run

	mu sync.Mutex
	// all has the loads of all that were created, live of those that exist.
	all, live []*load
}

func tenantName(index int) string { return fmt.Sprint("t", index+1) }

// current returns the loads of the tenants that exist.
func (ts *tenants) current() []*load {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return slices.Clone(ts.live)
}

// start enables authentication and creates the tenants, if the run has any.
func (ts *tenants) start(ctx context.Context) error {
	cl := ts.run.cluster
	if ts.run.config.tenants == 0 {
		return nil
	}
	anonymous, err := httpclient.New(httpclient.Options{Endpoints: cl.endpoints()})
	if err != nil {
		return err
	}
	defer anonymous.Close()
	err = insistOn(ctx, func(ctx context.Context) error {
		_, err := anonymous.PutUser(ctx, kvjson.User{
			Name: cl.root.name, Password: &cl.root.password, Roles: &[]string{"root"},
		})
		return err
	})
	if err == nil {
		err = anonymous.SetAuth(ctx, true)
	}
	for i := 0; i < ts.run.config.tenants && err == nil; i++ {
		err = ts.create(ctx, tenantName(i))
	}
	return err
}

// insistOn is insist for a request that may get no answer.
func insistOn(ctx context.Context, request func(context.Context) error) error {
	return insist(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		return request(ctx)
	})
}

// create repeats the command until the tenant exists, and starts its load.
func (ts *tenants) create(ctx context.Context, name string) error {
	r, admin := ts.run, ts.run.cluster.everybody
	l := &load{
		cluster: r.cluster.cluster, history: history.NewWithClock(r.history.Now),
		user: user{name, rand.Text()}, pause: 4 * r.pause,
	}
	l.history.LeaseSlack, l.history.Contiguous = r.history.LeaseSlack, true
	err := insistOn(ctx, func(ctx context.Context) error {
		req := kvjson.TenantRequest{Name: name, Password: l.user.password}
		created, err := admin.CreateTenant(ctx, req)
		if l.tenant = created.Shard; errors.Is(err, kv.ErrTenantExists) { // an answer was lost
			var t kvjson.Tenant
			t, err = admin.Tenant(ctx, name)
			l.tenant = t.Shard
		} else if err != nil {
			r.observe("tenant %s may not be created yet: %v", name, err)
		}
		return err
	})
	if l.seed = r.config.seed<<32 + uint64(l.tenant); err == nil {
		r.observe("tenant %s is created as shard %d", name, l.tenant)
		err = l.start(ctx)
	}
	if err != nil {
		return fmt.Errorf("create tenant %s: %w", name, err)
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.all, ts.live = append(ts.all, l), append(ts.live, l)
	return nil
}

// take returns the load of a tenant, which no longer counts as live. It is nil if there is none.
func (ts *tenants) take(name string) *load {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for i, l := range ts.live {
		if l.user.name == name {
			ts.live = slices.Delete(ts.live, i, i+1)
			return l
		}
	}
	return nil
}

// delete completes a tenant's history, and deletes the tenant while its user writes. Such a write
// in another tenant would have no cause in the history of that.
func (ts *tenants) delete(ctx context.Context, l *load) error {
	r := ts.run
	defer l.close()
	l.stop()
	// Without keys, the end of a lease changes nothing.
	if err := insist(ctx, func() error { return l.issue(ctx, drive.Clear()) }); err != nil {
		return err
	}
	r.awaitWitnesses(ctx, l)
	l.endWitnesses()

	deleting, stop := context.WithCancel(ctx)
	var writer sync.WaitGroup
	writer.Go(func() {
		for ; deleting.Err() == nil; wait(deleting, 5*ms) {
			l.putUnrecorded(deleting)
		}
	})
	err := insistOn(ctx, func(ctx context.Context) error {
		err := r.cluster.everybody.DeleteTenant(ctx, l.user.name)
		if errors.Is(err, kv.ErrTenantNotFound) { // an answer was lost
			return nil
		}
		return err
	})
	stop()
	if writer.Wait(); err != nil {
		return err
	}
	r.observe("tenant %s is deleted", l.user.name)
	if l.putUnrecorded(ctx) {
		return errors.New("its user can still write")
	}
	return nil
}

// putUnrecorded puts a key outside the history, and reports whether that succeeded.
func (l *load) putUnrecorded(ctx context.Context) bool {
	c := drive.Mark(drive.Keys()[0], "of a deleted tenant")
	drive.Issue(ctx, history.New(), l.everybody, c)
	return c.Outcome == history.Answered
}

// unsettled returns nil once each tenant has all its voters, and no node has another tenant.
func (ts *tenants) unsettled(ctx context.Context) error {
	voters := map[kv.ShardID]int{}
	for _, l := range ts.current() {
		voters[l.tenant] = 0
	}
	for _, st := range ts.run.cluster.statuses(ctx) {
		for _, s := range st.Shards {
			if _, live := voters[s.ID]; s.ID.IsTenant() && !live {
				return fmt.Errorf("%s still has shard %d, which is no tenant's", st.Name, s.ID)
			} else if live && !s.Joining {
				voters[s.ID]++
			}
		}
	}
	for id, n := range voters {
		if n < ts.run.config.replicas {
			return fmt.Errorf("shard %d has %d voters", id, n)
		}
	}
	return nil
}

// replaceTenant deletes a tenant, and at the end creates another of the same name.
type replaceTenant struct{ name string }

func (f replaceTenant) String() string { return "delete tenant " + f.name }

func (f replaceTenant) begin(ctx context.Context, a *faultyCluster) error {
	if l := a.tenants.take(f.name); l != nil {
		return a.tenants.delete(ctx, l)
	}
	return nil
}

func (f replaceTenant) end(ctx context.Context, a *faultyCluster) error {
	return a.tenants.create(ctx, f.name)
}
