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
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// askUsers lists the users and roles unless they have the known revision, and again if they have
// changed meanwhile.
func (c *Client) askUsers(ctx context.Context, known *auth.Tables) (*usersAnswer, error) {
	a := &usersAnswer{tables: &auth.Tables{Revision: known.Revision, Enabled: known.Enabled}}
	for range listTries {
		t, err := c.authStatus(ctx)
		if t.Revision > 0 {
			a.questions++
		}
		if err != nil || t.Revision == a.tables.Revision && t.Enabled == a.tables.Enabled {
			return a, err
		}
		if a.tables, err = c.listAll(ctx, t); err != nil {
			return nil, err
		}
		a.listed, a.questions = true, a.questions+int64(2+len(t.Users)+len(t.Roles))
		if t.Revision == 0 {
			break
		}
	}
	a.tables.Revision = 0 // they are of no single one
	return a, nil
}

// listAll adds the users and roles to t.
func (c *Client) listAll(ctx context.Context, t *auth.Tables) (*auth.Tables, error) {
	return call(ctx, c, longRead,
		func(ctx context.Context, to *grpc.ClientConn) (_ *auth.Tables, err error) {
			if t.Users, err = listUsers(ctx, pb.NewAuthClient(to)); err == nil {
				t.Roles, err = listRoles(ctx, pb.NewAuthClient(to))
			}
			return t, err
		})
}

// authStatus returns tables without users and roles. etcd 3.4 has no such call, and no revision.
func (c *Client) authStatus(ctx context.Context) (*auth.Tables, error) {
	resp, err := invoke[pb.AuthStatusResponse](ctx, c, quickRead, "Auth/AuthStatus",
		&pb.AuthStatusRequest{})
	if !errors.Is(err, errors.ErrUnsupported) {
		revision := max(resp.GetAuthRevision(), 1)
		return &auth.Tables{Enabled: resp.GetEnabled(), Revision: revision}, err
	}
	enabled, err := call(ctx, c, quickRead, hasAuthEnabled)
	return &auth.Tables{Enabled: enabled}, err
}

// hasAuthEnabled reads without a token first, since etcd logs a failed sign-in. But a client
// certificate may permit that read.
func hasAuthEnabled(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
	ctx = metadata.NewOutgoingContext(ctx, nil)
	_, err := awaitApplied(ctx, conn)
	if err == nil {
		_, err = pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{})
	}
	switch {
	case needsSignIn(err, false), is(err, rpctypes.ErrGRPCAuthFailed):
		return true, nil
	case is(err, rpctypes.ErrGRPCAuthNotEnabled):
		return false, nil
	}
	return false, err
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
			// etcd stores any type, and those without a name allow nothing.
			if name != auth.Root && p.PermType >= authpb.READ && p.PermType <= authpb.READWRITE {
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
	now, err := c.options.latest()
	if err != nil {
		return kv.Because(follow.ErrDenied, "%v", err)
	}
	if !now.admits(after) && now.admits(before) {
		return kv.Invalid("the follower could no longer sign in at its source; first give its " +
			"nodes a --follow-user who keeps that password and the role root")
	}
	calls := difference(before, after)
	if err := c.adaptPasswords(ctx, calls); err != nil {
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

// admits reports whether a source with these users would give the client the role root.
func (o *Options) admits(t *auth.Tables) bool {
	if !t.Enabled {
		return true
	}
	if o.TLS != nil && len(o.TLS.Certificates) > 0 {
		u, err := t.User(o.TLS.Certificates[0].Leaf.Subject.CommonName)
		if err == nil && u.Has(auth.Root) {
			return true
		}
	}
	u, err := t.User(o.User)
	return err == nil && u.Has(auth.Root) &&
		bcrypt.CompareHashAndPassword(u.PasswordHash, []byte(o.Password)) == nil
}

// adaptPasswords gives etcd 3.4 the password itself. It would ignore a hash, and set an empty one.
func (c *Client) adaptPasswords(ctx context.Context, calls authCalls) error {
	for _, next := range calls {
		req, ok := next.request.(*pb.AuthUserChangePasswordRequest)
		if !ok {
			continue
		}
		if t, err := c.authStatus(ctx); err != nil || t.Revision > 0 {
			return err
		}
		if req.Password, req.HashedPassword = auth.NewPassword(ctx), ""; req.Password == "" {
			return kv.Invalid("the source is etcd 3.4, which takes no hash of a password")
		}
	}
	return nil
}

type authCall struct {
	method  string
	request any
}

// authCalls are calls of etcd's service Auth.
type authCalls []authCall

func (l *authCalls) add(method string, request any) { *l = append(*l, authCall{method, request}) }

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
