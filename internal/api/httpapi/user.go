package httpapi

import (
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

const (
	userRoute = "/v1/users/"
	roleRoute = "/v1/roles/"
)

// userAPI serves users and roles.
type userAPI struct{ *api }

// userRoutes returns the routes for users and roles.
func (a *userAPI) userRoutes() []route {
	return []route{
		{"/v1/auth", ofCluster, []method{{"GET", a.getAuth}, {"PUT", a.putAuth}}},
		{"/v1/auth/token", anyTenant, []method{{"POST", a.postToken}, {"DELETE", a.deleteToken}}},
		{"/v1/auth/user", ofCluster, []method{{"GET", a.sized(a.getSelf)}}},
		{"/v1/auth/export", ofCluster, []method{{"GET", a.counted(a.exportUsers)}}},
		{"/v1/users", ofCluster, []method{{"GET", a.counted(a.listUsers)}}},
		{userRoute + "{name}", ofCluster, []method{
			{"GET", a.sized(a.getUser)},
			{"PUT", a.putUser},
			{"PATCH", a.patchUser},
			{"DELETE", a.deleteUser},
		}},
		{"/v1/roles", ofCluster, []method{{"GET", a.counted(a.listRoles)}}},
		{roleRoute + "{name}", ofCluster, []method{
			{"GET", a.counted(a.getRole)},
			{"PUT", a.putRole},
			{"PATCH", a.patchRole},
			{"DELETE", a.deleteRole},
		}},
	}
}

// userProblem converts an error about users and roles to a problem document.
func userProblem(err error) error {
	for _, known := range []struct {
		err  error
		kind kvjson.Kind
	}{
		{auth.ErrUserNotFound, kvjson.UserNotFound},
		{auth.ErrRoleNotFound, kvjson.RoleNotFound},
		{auth.ErrRoleNotGranted, kvjson.RoleNotFound},
		{auth.ErrPermissionNotGranted, kvjson.RoleNotFound},
		{kv.ErrTenantExists, kvjson.TenantExists},
		{auth.ErrNotEnabled, kvjson.AuthRefused},
		{auth.ErrVerifyOnly, kvjson.AuthRefused},
		{auth.ErrRootUserMissing, kvjson.AuthRefused},
		{auth.ErrRootRoleMissing, kvjson.AuthRefused},
		{auth.ErrNotAllowed, kvjson.AuthRefused},
	} {
		if errors.Is(err, known.err) {
			return problemError{known.kind.New(err.Error())}
		}
	}
	return err
}

// changeUsers changes the users and roles, and answers with the result.
func (a *userAPI) changeUsers(
	w http.ResponseWriter, r *http.Request, change auth.Change,
	show func(*auth.Tables) (any, error),
) error {
	if err := a.users.Change(r.Context(), change); err != nil {
		return userProblem(err)
	}
	if show == nil {
		setRevision(w.Header(), a.lastSeen(r))
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	// The change may have replaced the caller's password, or taken its role.
	return a.showUsers(w, r.WithContext(auth.AsNode(r.Context())), nil, show)
}

// showUsers answers with a part of the tables. self reports whether a user may see it
// without the role root.
func (a *userAPI) showUsers(
	w http.ResponseWriter, r *http.Request, self func(*auth.User) bool,
	show func(*auth.Tables) (any, error),
) error {
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	tables, err := a.users.Tables(r.Context(), self)
	if err != nil {
		return err
	}
	shown, err := show(tables)
	if err != nil {
		return userProblem(err)
	}
	setRevision(w.Header(), a.lastSeen(r))
	return answerJSON(w, r, shown)
}

// getAuth handles GET /v1/auth. Everybody may ask.
func (a *userAPI) getAuth(w http.ResponseWriter, r *http.Request) error {
	enabled, _, err := a.users.State(r.Context())
	if err != nil {
		return err
	}
	setRevision(w.Header(), a.lastSeen(r))
	return answerLine(w, r, http.StatusOK, kvjson.Auth{Enabled: &enabled})
}

// putAuth handles PUT /v1/auth: it enables or disables authentication.
func (a *userAPI) putAuth(w http.ResponseWriter, r *http.Request) error {
	var j kvjson.Auth
	if err := readJSON(w, r, &j); err != nil {
		return err
	}
	change := auth.Disable
	switch {
	case j.Enabled == nil:
		return kv.Invalid("enabled is missing, it is true or false")
	case *j.Enabled:
		change = auth.Enable(auth.NewTokenKey())
	}
	if err := a.users.Change(r.Context(), change); err != nil {
		return userProblem(err)
	}
	setRevision(w.Header(), a.lastSeen(r))
	return answerLine(w, r, http.StatusOK, j)
}

// postToken handles POST /v1/auth/token: a token for the user and password of the request.
func (a *userAPI) postToken(w http.ResponseWriter, r *http.Request) error {
	if err := requireEmpty(w, r); err != nil {
		return err
	}
	user, password, ok := r.BasicAuth()
	if !ok {
		return auth.ErrNoCredentials
	}
	token, err := a.users.SignIn(r.Context(), user, password)
	if err != nil {
		return userProblem(err)
	}
	setRevision(w.Header(), a.lastSeen(r))
	return answerLine(w, r, http.StatusOK, kvjson.Token{Token: token})
}

// deleteToken handles DELETE /v1/auth/token: it ends the token of the request.
func (a *userAPI) deleteToken(w http.ResponseWriter, r *http.Request) error {
	if err := requireEmpty(w, r); err != nil {
		return err
	}
	if err := a.users.SignOut(r.Context()); err != nil {
		return userProblem(err)
	}
	setRevision(w.Header(), a.lastSeen(r))
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// getSelf handles GET /v1/auth/user: the caller, who may not know the name in its certificate.
func (a *userAPI) getSelf(w http.ResponseWriter, r *http.Request) error {
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	self, tables, err := a.users.Self(r.Context())
	if err != nil {
		return err
	}
	setRevision(w.Header(), a.lastSeen(r))
	if self == nil {
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	return answerJSON(w, r, userJSON(tables, self))
}

// exportUsers handles GET /v1/auth/export: all users and roles as in a backup, with the
// hashes of the passwords.
func (a *userAPI) exportUsers(w http.ResponseWriter, r *http.Request) error {
	return a.showUsers(w, r, nil, func(t *auth.Tables) (any, error) {
		if len(t.Tenants) > 0 && r.Header.Get(kvjson.TenantHeader) == "" {
			return nil, kv.Invalid("the cluster has tenants, which this backup would omit; use "+
				"miruvor backup of the nodes' version, or GET /v1/backup. For the users alone, "+
				"send the header %s: %s", kvjson.TenantHeader, auth.DefaultTenant)
		}
		return t.Portable(), nil
	})
}

// nameOf returns the user or role in the path, after its route.
func nameOf(r *http.Request, route string) (string, error) {
	name, err := url.PathUnescape(strings.TrimPrefix(rawPath(r.URL), route))
	if err != nil {
		return "", kv.Invalid("the name in the path: %v", err)
	}
	return name, nil
}

// readNamed parses a body about the user or role in the path. The body may repeat the
// name, which named returns.
func readNamed(
	w http.ResponseWriter, r *http.Request, route string, into any, named func() string,
) (string, error) {
	name, err := nameOf(r, route)
	if err == nil {
		err = readJSON(w, r, into)
	}
	if again := named(); err == nil && again != "" && again != name {
		err = kv.Invalid("name is %q, but the path has %q", again, name)
	}
	return name, err
}

// listUsers handles GET /v1/users.
func (a *userAPI) listUsers(w http.ResponseWriter, r *http.Request) error {
	return a.showUsers(w, r, nil, func(t *auth.Tables) (any, error) {
		list := kvjson.Users{Users: make([]kvjson.User, len(t.Users))}
		for i := range t.Users {
			list.Users[i] = userJSON(t, &t.Users[i])
		}
		return list, nil
	})
}

func userJSON(t *auth.Tables, u *auth.User) kvjson.User {
	roles := append([]string{}, u.Roles...)
	j := kvjson.User{Name: u.Name, Tenant: u.Tenant, Roles: &roles, Limited: t.IsLimited(u)}
	if u.Share != (kv.Share{}) {
		j.Share = &u.Share
	}
	return j
}

func showUser(name string) func(*auth.Tables) (any, error) {
	return func(t *auth.Tables) (any, error) {
		u, err := t.User(name)
		return userJSON(t, &u), err
	}
}

// getUser handles GET /v1/users/{name}. Each user may see its own roles.
func (a *userAPI) getUser(w http.ResponseWriter, r *http.Request) error {
	name, err := nameOf(r, userRoute)
	if err != nil {
		return err
	}
	return a.showUsers(w, r, func(u *auth.User) bool { return u.Name == name }, showUser(name))
}

// putUser handles PUT /v1/users/{name}: it adds a user, or changes its password and roles.
func (a *userAPI) putUser(w http.ResponseWriter, r *http.Request) error {
	return a.changeUser(w, r, true)
}

// patchUser handles PATCH /v1/users/{name}: it changes a user that exists.
func (a *userAPI) patchUser(w http.ResponseWriter, r *http.Request) error {
	return a.changeUser(w, r, false)
}

func (a *userAPI) changeUser(w http.ResponseWriter, r *http.Request, add bool) error {
	var j kvjson.User
	name, err := readNamed(w, r, userRoute, &j, func() string { return j.Name })
	if err != nil {
		return err
	}
	var hash []byte
	if j.Password != nil {
		if *j.Password == "" {
			return kv.Invalid("password is empty; leave it out for a user without one")
		}
		r = r.WithContext(auth.WithNewPassword(r.Context(), *j.Password))
		if hash, err = a.users.HashPassword(r.Context(), *j.Password); err != nil {
			return err
		}
	}
	changes := []auth.Change{auth.RequireUserExists(name)}
	if add {
		changes = nil
	}
	changes = append(changes, auth.PutUser(name, hash))
	if j.Tenant != "" {
		changes = append(changes, auth.JoinTenant(j.Tenant, []string{name}))
	}
	if j.Roles != nil {
		changes = append(changes, auth.SetRoles(name, *j.Roles))
	}
	for _, role := range j.Grant {
		changes = append(changes, auth.GrantRole(name, role))
	}
	for _, role := range j.Revoke {
		changes = append(changes, auth.RevokeRole(name, role))
	}
	change := auth.All(changes...)
	if j.Share != nil {
		change = a.users.WithShare(change, name, *j.Share)
	}
	return a.changeUsers(w, r, change, showUser(name))
}

// deleteUser handles DELETE /v1/users/{name}.
func (a *userAPI) deleteUser(w http.ResponseWriter, r *http.Request) error {
	name, err := nameOf(r, userRoute)
	if err == nil {
		err = requireEmpty(w, r)
	}
	if err != nil {
		return err
	}
	return a.changeUsers(w, r, auth.DeleteUser(name), nil)
}
