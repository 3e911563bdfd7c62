package httpclient

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

const (
	authPath  = "/v1/auth"
	usersPath = "/v1/users"
	rolesPath = "/v1/roles"
)

// AuthEnabled reports whether authentication is enabled.
func (c *Client) AuthEnabled(ctx context.Context) (bool, error) {
	var j kvjson.Auth
	err := c.exchange(ctx, http.MethodGet, authPath, nil, &j)
	return j.Enabled != nil && *j.Enabled, err
}

// ExportUsers returns the users and roles in backup form.
func (c *Client) ExportUsers(ctx context.Context) (*auth.Tables, error) {
	var t auth.Tables
	err := c.exchange(ctx, http.MethodGet, authPath+"/export", nil, &t)
	return &t, err
}

// SetAuth enables or disables authentication.
func (c *Client) SetAuth(ctx context.Context, enabled bool) error {
	return c.exchange(ctx, http.MethodPut, authPath, kvjson.Auth{Enabled: &enabled}, nil)
}

// Users lists the users.
func (c *Client) Users(ctx context.Context) ([]kvjson.User, error) {
	var j kvjson.Users
	err := c.exchange(ctx, http.MethodGet, usersPath, nil, &j)
	return j.Users, err
}

// User returns a user.
func (c *Client) User(ctx context.Context, name string) (kvjson.User, error) {
	var j kvjson.User
	err := c.exchange(ctx, http.MethodGet, named(usersPath, name), nil, &j)
	return j, err
}

// PutUser adds a user, or changes one, and returns it.
func (c *Client) PutUser(ctx context.Context, u kvjson.User) (kvjson.User, error) {
	err := c.exchange(ctx, http.MethodPut, named(usersPath, u.Name), u, &u)
	return u, err
}

// PatchUser changes a user that exists, and returns it.
func (c *Client) PatchUser(ctx context.Context, u kvjson.User) (kvjson.User, error) {
	err := c.exchange(ctx, http.MethodPatch, named(usersPath, u.Name), u, &u)
	return u, err
}

// DeleteUser deletes a user.
func (c *Client) DeleteUser(ctx context.Context, name string) error {
	return c.exchange(ctx, http.MethodDelete, named(usersPath, name), nil, nil)
}

// Roles lists the roles.
func (c *Client) Roles(ctx context.Context) ([]kvjson.Role, error) {
	var j kvjson.Roles
	err := c.exchange(ctx, http.MethodGet, rolesPath, nil, &j)
	return j.Roles, err
}

// Role returns a role.
func (c *Client) Role(ctx context.Context, name string) (kvjson.Role, error) {
	var j kvjson.Role
	err := c.exchange(ctx, http.MethodGet, named(rolesPath, name), nil, &j)
	return j, err
}

// PutRole adds a role, or changes one, and returns it.
func (c *Client) PutRole(ctx context.Context, role kvjson.Role) (kvjson.Role, error) {
	err := c.exchange(ctx, http.MethodPut, named(rolesPath, role.Name), role, &role)
	return role, err
}

// PatchRole changes a role that exists, and returns it.
func (c *Client) PatchRole(ctx context.Context, role kvjson.Role) (kvjson.Role, error) {
	err := c.exchange(ctx, http.MethodPatch, named(rolesPath, role.Name), role, &role)
	return role, err
}

// DeleteRole deletes a role.
func (c *Client) DeleteRole(ctx context.Context, name string) error {
	return c.exchange(ctx, http.MethodDelete, named(rolesPath, name), nil, nil)
}

// named returns the path of a user or a role.
func named(path, name string) string { return path + "/" + url.PathEscape(name) }

// exchange sends body as JSON and decodes the response into a pointer. Either may be nil.
func (c *Client) exchange(ctx context.Context, method, path string, body, into any) error {
	call := &call{method: method, path: path, writes: method != http.MethodGet, sendsTimeout: true}
	if body != nil {
		var err error
		if call.body, err = json.Marshal(body); err != nil {
			return fmt.Errorf("%s %s: %w", method, path, err)
		}
	}
	return c.doJSON(ctx, call, into)
}
