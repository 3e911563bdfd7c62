package httpapi

import (
	"context"

	"github.com/miruvor/miruvor/internal/api/etcdclient"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// Followers has the tenants as followers and sources.
type Followers interface {
	Follower(ctx context.Context, tenant kv.ShardID) (*follow.Store, error)
	// FollowStatuses asks all nodes about the tenants that follow, did so, or are fenced.
	FollowStatuses(ctx context.Context) map[kv.ShardID]*kv.FollowStatus
}

// tenantBytesMax bounds a request about a tenant, which may have a bundle of CAs.
const tenantBytesMax = 512 << 10

var errCannotFollow = kv.Invalid("this store can't follow another one")

// sourceSetter returns a function that gives a tenant's shard a source by set, or nil if j is nil.
// Only that function dials out, so it must not be called for anybody but root.
func (a *api) sourceSetter(
	j *kvjson.Source, set func(*follow.Store, context.Context, follow.Address) error,
) (setter func(context.Context, kv.ShardID) error, _ error) {
	switch {
	case j == nil:
		return setter, nil
	case a.followers == nil:
		return nil, errCannotFollow
	}
	to := follow.Address{Endpoints: j.Endpoints, Access: follow.Access{
		User: j.User, Password: j.Password, Tenant: j.Tenant,
		Authority: j.Authority, Cert: j.Cert, Key: j.Key,
	}}
	options, err := etcdclient.OptionsOf(to)
	to.Endpoints = options.Endpoints
	return func(ctx context.Context, tenant kv.ShardID) error {
		store, err := a.followers.Follower(ctx, tenant)
		if err != nil {
			return err
		}
		return set(store, ctx, to)
	}, err
}

// addFollowing completes the descriptions of tenants.
func (a *api) addFollowing(ctx context.Context, tenants []kvjson.Tenant) {
	if a.followers == nil || len(tenants) == 0 {
		return
	}
	statuses := a.followers.FollowStatuses(ctx)
	for i := range tenants {
		t := &tenants[i]
		t.Follow = a.users.ShownFollow(ctx, statuses[t.Shard])
		if t.State == kvjson.TenantServing && t.Follow != nil && t.Follow.State != kv.Primary {
			t.State = string(t.Follow.State)
		}
	}
}

// checkNotPromoting refuses the deletion of a tenant whose source would stay fenced. It leaves all
// other refusals to the deletion, which audits them.
func (a *tenantAPI) checkNotPromoting(ctx context.Context, name string) error {
	tables, _ := a.users.Tables(ctx, nil)
	if tables == nil || a.followers == nil {
		return nil
	}
	entry, _ := tables.Tenant(name)
	if st := a.followers.FollowStatuses(ctx)[entry.Shard]; st == nil || st.State != kv.Promoting {
		return nil
	}
	// Without a leader it has another state here. It can't cancel then, and may be deleted.
	tenants, _ := a.describeTenants(ctx, "")
	for i := range tenants {
		if t := &tenants[i]; t.Name == name && t.State == string(kv.Promoting) {
			return kv.Invalid("the tenant is being promoted, and its source would stay fenced; "+
				"wait, or run miruvor tenant promote %s --cancel", name)
		}
	}
	return nil
}
