package httpapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

const tenantRoute = "/v1/tenants/"

// tenantAPI serves tenants.
type tenantAPI struct{ *api }

func (a *tenantAPI) tenantRoutes() []route {
	return []route{
		{"/v1/tenants", ofCluster, []method{
			{"GET", a.sized(a.listTenants)}, {"POST", a.createTenant},
		}},
		{tenantRoute + "{id}", inPath, []method{
			{"GET", a.getTenant}, {"PATCH", a.patchTenant}, {"DELETE", a.deleteTenant},
		}},
		{tenantRoute + "{id}" + promoteSuffix, inPath, []method{{"POST", a.promoteTenant}}},
	}
}

// createTenant handles POST /v1/tenants.
func (a *tenantAPI) createTenant(w http.ResponseWriter, r *http.Request) error {
	var j kvjson.TenantRequest
	err := a.readLongJSON(w, r, &j, tenantBytesMax)
	if err != nil {
		return err
	}
	n := auth.NewTenant{
		Name: j.Name, Users: j.Users, Adopt: j.Adopt, Prefix: []byte(j.Prefix),
		QuotaBytes: *cmp.Or(j.QuotaBytes, new(int64)), Share: *cmp.Or(j.Share, new(kv.Share)),
	}
	if n.Prepare, err = a.sourceSetter(j.Follow, (*follow.Store).Begin); err != nil {
		return err
	}
	created := kvjson.CreatedTenant{Name: j.Name, User: j.Name}
	switch {
	case j.Password != "" && j.NoPassword, len(j.Users) > 0 && (j.Password != "" || j.NoPassword):
		return kv.Invalid("users, password and no_password exclude each other")
	case j.Adopt && j.QuotaBytes != nil:
		return kv.Invalid("an adopted shard keeps its quota; change that afterwards")
	case j.Prefix != "":
		created.User, err = "", checkClaim(&j)
	case len(j.Users) > 0:
		created.User = j.Users[0]
	case j.Password != "":
		n.PasswordHash, err = a.users.HashPassword(r.Context(), j.Password)
	case !j.NoPassword:
		created.Password = rand.Text()
		n.PasswordHash, err = a.users.HashPassword(r.Context(), created.Password)
	}
	if err != nil {
		return err
	}
	t, err := a.users.CreateTenant(r.Context(), n)
	if err != nil {
		return userProblem(err)
	}
	if created.Shard = t.Shard; t.Identity() != kv.TenantID(t.Shard) {
		created.User, created.Password = "", ""
	}
	setRevision(w.Header(), a.lastSeen(r))
	w.Header().Set("Location", tenantRoute+t.Name)
	return answerLine(w, r, http.StatusCreated, created)
}

// checkClaim checks a request with a prefix.
func checkClaim(j *kvjson.TenantRequest) error {
	if j.Adopt || j.Follow != nil || len(j.Users) > 0 || j.Password != "" || j.NoPassword {
		return kv.Invalid("a prefix brings its keys and users, so it goes only with a quota and " +
			"a share: leave out --for, --adopt, --follow and the password")
	}
	return nil
}

// listTenants handles GET /v1/tenants.
func (a *tenantAPI) listTenants(w http.ResponseWriter, r *http.Request) error {
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	list, err := a.describeTenants(r.Context(), "")
	if err != nil {
		return err
	}
	setRevision(w.Header(), a.lastSeen(r))
	return answerJSON(w, r, kvjson.Tenants{Tenants: list})
}

// getTenant handles GET /v1/tenants/{id}. Its users may ask too.
func (a *tenantAPI) getTenant(w http.ResponseWriter, r *http.Request) error {
	name, err := nameOf(r, tenantRoute)
	if err = cmp.Or(err, parseQuery(r).err); err != nil {
		return err
	}
	list, err := a.describeTenants(r.Context(), name)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(list, func(t kvjson.Tenant) bool { return t.Name == name })
	if i < 0 {
		return kv.Because(kv.ErrTenantNotFound, "there is no tenant %q", name)
	}
	setRevision(w.Header(), a.lastSeen(r))
	return answerJSON(w, r, list[i])
}

// patchTenant handles PATCH /v1/tenants/{id}.
func (a *tenantAPI) patchTenant(w http.ResponseWriter, r *http.Request) error {
	var j kvjson.TenantChange
	name, err := nameOf(r, tenantRoute)
	if err == nil {
		err = a.readLongJSON(w, r, &j, tenantBytesMax)
	}
	if err != nil {
		return err
	}
	update := auth.TenantUpdate{QuotaBytes: j.QuotaBytes, Share: j.Share, Users: j.Users}
	if update.Prepare, err = a.sourceSetter(j.Follow, (*follow.Store).SetSource); err != nil {
		return err
	}
	if err := a.users.UpdateTenant(r.Context(), name, update); err != nil {
		return userProblem(err)
	}
	return a.getTenant(w, r)
}

// deleteTenant handles DELETE /v1/tenants/{id}.
func (a *tenantAPI) deleteTenant(w http.ResponseWriter, r *http.Request) error {
	name, err := nameOf(r, tenantRoute)
	if err = cmp.Or(err, requireEmpty(w, r)); err != nil {
		return err
	}
	if err := a.checkNotPromoting(r.Context(), name); err != nil {
		return err
	}
	if err := a.users.DeleteTenant(r.Context(), name); err != nil {
		return err
	}
	setRevision(w.Header(), a.lastSeen(r))
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// describeTenants lists all tenants by name, each before the detached shards of its name. With a
// name in own, as for auth.Keeper.Tenants, only the entries of that name hold.
func (a *tenantAPI) describeTenants(ctx context.Context, own string) ([]kvjson.Tenant, error) {
	tables, shards, err := a.users.Tenants(ctx, own)
	if err != nil {
		return nil, err
	}
	inTenant, _ := a.users.AsNodeInTenant(ctx) // a tenant's status has the nodes too, and is short
	status, err := a.store.Status(inTenant)
	if err != nil {
		return nil, err
	}
	users, byID := map[string][]string{}, map[kv.ShardID]*kv.TenantShard{}
	for _, u := range tables.Users {
		users[u.Tenant] = append(users[u.Tenant], u.Name)
	}
	for i := range shards {
		byID[shards[i].ID] = &shards[i]
	}
	list := make([]kvjson.Tenant, 0, len(shards))
	for _, t := range tables.Tenants {
		if own != "" && t.Name != own {
			continue
		}
		j := tenantJSON(cmp.Or(byID[t.Shard], &kv.TenantShard{ID: t.Shard}), status.Nodes)
		j.Name, j.Share, j.Users = t.Name, t.Share, append(j.Users, users[t.Name]...)
		if j.Prefix = string(t.Prefix); !utf8.Valid(t.Prefix) {
			j.Prefix, j.PrefixBase64 = "", t.Prefix
		}
		list = append(list, j)
		delete(byID, t.Shard)
	}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		j := tenantJSON(byID[id], status.Nodes)
		if j.State = kvjson.TenantDetached; slices.Contains(tables.Dropped, id) {
			j.State = kvjson.TenantDeleting
		} else if byID[id].Filling {
			j.State = kvjson.TenantFilling
		}
		list = append(list, j)
	}
	a.addFollowing(ctx, list)
	byName := func(a, b kvjson.Tenant) int { return strings.Compare(a.Name, b.Name) }
	slices.SortStableFunc(list, byName)
	return list, nil
}

func tenantJSON(s *kv.TenantShard, nodes []kv.NodeStatus) kvjson.Tenant {
	j := kvjson.Tenant{
		Name: s.Name, Shard: s.ID, State: kvjson.TenantUnavailable, QuotaBytes: s.QuotaBytes,
		Revision: s.State.Shard.Revision, Compacted: s.State.Compacted,
		Keys: s.State.Keys, Bytes: s.State.Bytes, Users: []string{}, Nodes: []string{},
	}
	for _, n := range nodes {
		if slices.Contains(s.Nodes, n.ID) {
			j.Nodes = append(j.Nodes, n.Label())
		}
		if n.ID == s.State.Shard.Leader {
			j.State, j.Leader = kvjson.TenantServing, n.Label()
		}
	}
	if s.Lost || len(s.Nodes) == 0 {
		j.State = kvjson.TenantLost
	}
	for _, alarm := range s.State.Alarms {
		if kind := alarm.Kind.String(); !slices.Contains(j.Alarms, kind) {
			j.Alarms = append(j.Alarms, kind)
		}
	}
	return j
}
