package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// Promoter promotes a cluster or a tenant that follows a source.
type Promoter interface {
	Promote(ctx context.Context, req follow.Request) (follow.Result, error)
}

const promoteSuffix = "/promote"

// promoteCluster handles POST /v1/promote.
func (a *api) promoteCluster(w http.ResponseWriter, r *http.Request) error {
	return a.promote(w, r, cmp.Or(r.Header.Get(kvjson.TenantHeader), auth.DefaultTenant))
}

// promoteTenant handles POST /v1/tenants/{id}/promote.
func (a *api) promoteTenant(w http.ResponseWriter, r *http.Request) error {
	name, err := nameOf(r, tenantRoute)
	if err != nil {
		return err
	}
	return a.promote(w, r, strings.TrimSuffix(name, promoteSuffix))
}

// promote has no timeout, since it compares all keys first.
func (a *api) promote(w http.ResponseWriter, r *http.Request, tenant string) error {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(a.draining, cancel)()
	follower, err := a.promoterOf(ctx, tenant)
	if err != nil {
		return err
	}
	var req follow.Request
	switch err := readJSON(w, r, &req); {
	case err != nil:
		return err
	case follower == nil:
		return errCannotFollow
	}
	result, err := follower.Promote(ctx, req)
	if err != nil {
		return err
	}
	if tenant == auth.DefaultTenant {
		a.recordRevision(w, r, result.Revision)
	} else {
		setRevision(w.Header(), result.Revision)
	}
	return answerLine(w, r, http.StatusOK, result)
}

// promoterOf needs the role root. The result is nil for a store that is no cluster.
func (a *api) promoterOf(ctx context.Context, tenant string) (Promoter, error) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	switch {
	case a.users == nil:
		return a.promoter, nil
	case tenant == auth.DefaultTenant:
		return a.promoter, a.users.RequireRoot(ctx, "promote the cluster")
	}
	if err := a.users.RequireRoot(ctx, "promote a tenant"); err != nil {
		return nil, err
	}
	tables, err := a.users.Tables(ctx, nil)
	if err != nil {
		return nil, err
	}
	t, err := tables.Tenant(tenant)
	if err != nil || a.followers == nil {
		return nil, err
	}
	return a.followers.Follower(ctx, t.Shard)
}
