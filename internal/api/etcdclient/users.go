package etcdclient

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// Users implements follow.Source.
func (c *Client) Users(ctx context.Context, known *auth.Tables) (*auth.Tables, error) {
	t, err := c.authStatus(ctx)
	if err != nil || t.Revision == known.Revision && t.Enabled == known.Enabled {
		return known, err
	}
	return call(ctx, c, longRead,
		func(ctx context.Context, to *grpc.ClientConn) (_ *auth.Tables, err error) {
			if t.Users, err = listUsers(ctx, pb.NewAuthClient(to)); err == nil {
				t.Roles, err = listRoles(ctx, pb.NewAuthClient(to))
			}
			return t, err
		})
}

// authStatus returns tables without users and roles. etcd 3.4 has no such call, but ignores a
// wrong token only while authentication is disabled.
func (c *Client) authStatus(ctx context.Context) (*auth.Tables, error) {
	resp, err := invoke[pb.AuthStatusResponse](ctx, c, quickRead, "Auth/AuthStatus",
		&pb.AuthStatusRequest{})
	if !errors.Is(err, errors.ErrUnsupported) {
		revision := max(resp.GetAuthRevision(), 1)
		return &auth.Tables{Enabled: resp.GetEnabled(), Revision: revision}, err
	}
	enabled, err := call(ctx, c, quickRead, refusesStrangers)
	return &auth.Tables{Enabled: enabled}, err
}

// refusesStrangers asks without a token first, since etcd logs a wrong one.
func refusesStrangers(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
	for _, md := range []metadata.MD{nil, metadata.Pairs(rpctypes.TokenFieldNameGRPC, "-")} {
		switch err := awaitApplied(metadata.NewOutgoingContext(ctx, md), conn); {
		case needsSignIn(err, false):
			return true, nil
		case err != nil:
			return false, err
		}
	}
	return false, nil
}

func listUsers(ctx context.Context, client pb.AuthClient) (users []auth.User, _ error) {
	list, err := client.UserList(ctx, &pb.AuthUserListRequest{})
	for _, name := range slices.Sorted(slices.Values(list.GetUsers())) {
		u, err := client.UserGet(ctx, &pb.AuthUserGetRequest{Name: name})
		if err != nil {
			return nil, err
		}
		users = append(users, auth.User{Name: name, Roles: u.Roles})
	}
	return users, err
}

func listRoles(ctx context.Context, client pb.AuthClient) (roles []auth.Role, _ error) {
	list, err := client.RoleList(ctx, &pb.AuthRoleListRequest{})
	for _, name := range slices.Sorted(slices.Values(list.GetRoles())) {
		resp, err := client.RoleGet(ctx, &pb.AuthRoleGetRequest{Role: name})
		if err != nil {
			return nil, err
		}
		role := auth.Role{Name: name}
		for _, p := range resp.Perm {
			if name != auth.Root {
				role.Permissions = append(role.Permissions, auth.Permission{
					Key: p.Key, RangeEnd: p.RangeEnd, Access: auth.Access(p.PermType),
				})
			}
		}
		roles = append(roles, role)
	}
	return roles, err
}

// ChangeUsers implements follow.Source.
func (c *Client) ChangeUsers(ctx context.Context, before, after *auth.Tables) error {
	calls := difference(before, after)
	if err := c.checkChange(ctx, calls); err != nil {
		return err
	}
	for i, next := range calls {
		switch _, err := invoke[emptypb.Empty](ctx, c, write, "Auth/"+next.method, next.request); {
		case err != nil && i > 0:
			return fmt.Errorf("%w: a part of the change is made: %s", kv.ErrUncertain, err.Error())
		case err != nil:
			return err
		}
	}
	return nil
}

// checkChange refuses what would lock the follower out, or set an empty password.
func (c *Client) checkChange(ctx context.Context, calls authCalls) error {
	o := &c.options
	hasCert := o.TLS != nil && (len(o.TLS.Certificates) > 0 || o.TLS.GetClientCertificate != nil)
	if calls.has("AuthEnable") && o.User == "" && !hasCert {
		return kv.Invalid("the follower could no longer reach its source; give its nodes " +
			"--follow-user first")
	}
	if !calls.has("UserChangePassword") {
		return nil
	}
	t, err := c.authStatus(ctx)
	if err == nil && t.Revision == 0 {
		return kv.Invalid("the source is etcd 3.4, which takes no hash of a password; set the " +
			"password there")
	}
	return err
}

type authCall struct {
	method  string
	request any
}

// authCalls are calls of etcd's service Auth.
type authCalls []authCall

func (l *authCalls) add(method string, request any) { *l = append(*l, authCall{method, request}) }

func (l *authCalls) has(method string) bool {
	return slices.ContainsFunc(*l, func(c authCall) bool { return c.method == method })
}

// difference returns the calls that turn before into after.
func difference(before, after *auth.Tables) (calls authCalls) {
	if before.Enabled && !after.Enabled {
		calls.add("AuthDisable", &pb.AuthDisableRequest{})
	}
	for _, role := range after.Roles {
		calls.putRole(before, role)
	}
	for _, user := range after.Users {
		calls.putUser(before, user)
	}
	for _, user := range before.Users {
		if _, gone := after.User(user.Name); gone != nil {
			calls.add("UserDelete", &pb.AuthUserDeleteRequest{Name: user.Name})
		}
	}
	for _, role := range before.Roles {
		if _, gone := after.Role(role.Name); gone != nil {
			calls.add("RoleDelete", &pb.AuthRoleDeleteRequest{Role: role.Name})
		}
	}
	if after.Enabled && !before.Enabled {
		calls.add("AuthEnable", &pb.AuthEnableRequest{})
	}
	return calls
}

func (l *authCalls) putRole(before *auth.Tables, role auth.Role) {
	old, isNew := before.Role(role.Name)
	if isNew != nil {
		l.add("RoleAdd", &pb.AuthRoleAddRequest{Name: role.Name})
	}
	if role.Name == auth.Root {
		return
	}
	for _, p := range old.Permissions {
		if !slices.ContainsFunc(role.Permissions, func(o auth.Permission) bool {
			return bytes.Equal(o.Key, p.Key) && bytes.Equal(o.RangeEnd, p.RangeEnd)
		}) {
			l.add("RoleRevokePermission", &pb.AuthRoleRevokePermissionRequest{
				Role: role.Name, Key: p.Key, RangeEnd: p.RangeEnd,
			})
		}
	}
	for _, p := range role.Permissions {
		if !slices.ContainsFunc(old.Permissions, p.Equal) {
			l.add("RoleGrantPermission", &pb.AuthRoleGrantPermissionRequest{
				Name: role.Name, Perm: &authpb.Permission{
					PermType: authpb.Permission_Type(p.Access), Key: p.Key, RangeEnd: p.RangeEnd,
				},
			})
		}
	}
}

// putUser adds a user with a random password first: etcd takes a hash only to change one.
func (l *authCalls) putUser(before *auth.Tables, user auth.User) {
	old, isNew := before.User(user.Name)
	if isNew != nil {
		l.add("UserAdd", &pb.AuthUserAddRequest{
			Name: user.Name, Password: rand.Text(),
			Options: &authpb.UserAddOptions{NoPassword: len(user.PasswordHash) == 0},
		})
	}
	if !bytes.Equal(old.PasswordHash, user.PasswordHash) {
		l.add("UserChangePassword", &pb.AuthUserChangePasswordRequest{
			Name: user.Name, HashedPassword: base64.StdEncoding.EncodeToString(user.PasswordHash),
		})
	}
	for _, role := range user.Roles {
		if !old.Has(role) {
			l.add("UserGrantRole", &pb.AuthUserGrantRoleRequest{User: user.Name, Role: role})
		}
	}
	for _, role := range old.Roles {
		if !user.Has(role) {
			l.add("UserRevokeRole", &pb.AuthUserRevokeRoleRequest{Name: user.Name, Role: role})
		}
	}
}
