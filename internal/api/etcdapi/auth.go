package etcdapi

import (
	"context"
	"encoding/base64"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/auth"
)

// authServer is etcd's Auth service: users, roles, and tokens. The calls that change
// something are in auth_change.go.
type authServer struct {
	pb.UnimplementedAuthServer
	api *API
}

// header returns a response header with the revision of the caller's tenant.
func (s *authServer) header(ctx context.Context) (*pb.ResponseHeader, error) {
	ctx, known := s.api.users.AsNodeInTenant(ctx)
	if !known {
		return s.api.header(ctx, 0), nil
	}
	status, err := s.api.store.Status(ctx)
	if err != nil {
		return nil, toEtcdError(err)
	}
	return s.api.header(ctx, status.Revision), nil
}

// listHeader is header for a response with n entries of given lengths. It waits for their memory.
func (s *authServer) listHeader(
	ctx context.Context, n int, length func(i int) int,
) (*pb.ResponseHeader, error) {
	const entryMemory = 128
	var memory int64
	for i := range n {
		memory += entryMemory + 2*int64(length(i))
	}
	if err := s.api.limiters.ledger.AwaitAnswer(ctx, memory); err != nil {
		return nil, toEtcdError(err)
	}
	return s.header(ctx)
}

// AuthStatus reports whether authentication is enabled. It needs no permission.
func (s *authServer) AuthStatus(
	ctx context.Context, _ *pb.AuthStatusRequest,
) (*pb.AuthStatusResponse, error) {
	enabled, revision, err := s.api.users.State(ctx)
	if err != nil {
		return nil, toEtcdError(err)
	}
	header, err := s.header(ctx)
	return &pb.AuthStatusResponse{Header: header, Enabled: enabled, AuthRevision: revision}, err
}

// Authenticate returns a token for a user name and a password.
func (s *authServer) Authenticate(
	ctx context.Context, r *pb.AuthenticateRequest,
) (*pb.AuthenticateResponse, error) {
	token, err := s.api.users.SignIn(ctx, r.Name, r.Password)
	if err != nil {
		return nil, toEtcdError(err)
	}
	header, err := s.header(auth.NewContext(ctx, auth.Credentials{Token: token}))
	return &pb.AuthenticateResponse{Header: header, Token: token}, err
}

// UserGet returns a user's roles. Each user may ask for its own.
func (s *authServer) UserGet(
	ctx context.Context, r *pb.AuthUserGetRequest,
) (*pb.AuthUserGetResponse, error) {
	tables, err := s.api.users.Tables(ctx, func(u *auth.User) bool { return u.Name == r.Name })
	if err != nil {
		return nil, toEtcdError(err)
	}
	u, err := tables.User(r.Name)
	if err != nil {
		return nil, toEtcdError(err)
	}
	header, err := s.listHeader(ctx, len(u.Roles), func(i int) int { return len(u.Roles[i]) })
	return &pb.AuthUserGetResponse{Header: header, Roles: u.Roles}, err
}

// UserList returns the names of all users.
func (s *authServer) UserList(
	ctx context.Context, _ *pb.AuthUserListRequest,
) (*pb.AuthUserListResponse, error) {
	tables, err := s.api.users.Tables(ctx, nil)
	if err != nil {
		return nil, toEtcdError(err)
	}
	header, err := s.listHeader(ctx, len(tables.Users), func(i int) int {
		return len(tables.Users[i].Name)
	})
	if err != nil {
		return nil, err
	}
	resp := &pb.AuthUserListResponse{Header: header}
	for i := range tables.Users {
		resp.Users = append(resp.Users, tables.Users[i].Name)
	}
	return resp, nil
}

// RoleGet returns a role's permissions. Each user may ask for its own roles.
func (s *authServer) RoleGet(
	ctx context.Context, r *pb.AuthRoleGetRequest,
) (*pb.AuthRoleGetResponse, error) {
	tables, err := s.api.users.Tables(ctx, func(u *auth.User) bool { return u.Has(r.Role) })
	if err != nil {
		return nil, toEtcdError(err)
	}
	role, err := tables.Role(r.Role)
	if err != nil {
		return nil, toEtcdError(err)
	}
	header, err := s.listHeader(ctx, len(role.Permissions), func(i int) int {
		return len(role.Permissions[i].Key) + len(role.Permissions[i].RangeEnd)
	})
	if err != nil {
		return nil, err
	}
	resp := &pb.AuthRoleGetResponse{Header: header}
	for _, p := range role.Permissions {
		resp.Perm = append(resp.Perm, &authpb.Permission{
			PermType: authpb.Permission_Type(p.Access), Key: p.Key, RangeEnd: p.RangeEnd,
		})
	}
	return resp, nil
}

// RoleList returns the names of all roles.
func (s *authServer) RoleList(
	ctx context.Context, _ *pb.AuthRoleListRequest,
) (*pb.AuthRoleListResponse, error) {
	tables, err := s.api.users.Tables(ctx, nil)
	if err != nil {
		return nil, toEtcdError(err)
	}
	header, err := s.listHeader(ctx, len(tables.Roles), func(i int) int {
		return len(tables.Roles[i].Name)
	})
	if err != nil {
		return nil, err
	}
	resp := &pb.AuthRoleListResponse{Header: header}
	for i := range tables.Roles {
		resp.Roles = append(resp.Roles, tables.Roles[i].Name)
	}
	return resp, nil
}

// change changes the users and roles, and returns the header of the response.
func (s *authServer) change(ctx context.Context, c auth.Change) (*pb.ResponseHeader, error) {
	if err := s.api.users.Change(ctx, c); err != nil {
		return nil, toEtcdError(err)
	}
	return s.header(ctx)
}

// passwordHash returns the hash of a password, which some clients have computed
// already.
func (s *authServer) passwordHash(
	ctx context.Context, password, hashed string,
) ([]byte, error) {
	if hashed != "" {
		return base64.StdEncoding.DecodeString(hashed)
	}
	return s.api.users.HashPassword(ctx, password)
}
