package etcdapi

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/auth"
)

// AuthEnable enables authentication.
func (s *authServer) AuthEnable(
	ctx context.Context, _ *pb.AuthEnableRequest,
) (*pb.AuthEnableResponse, error) {
	header, err := s.change(ctx, auth.Enable(auth.NewTokenKey()))
	return &pb.AuthEnableResponse{Header: header}, err
}

// AuthDisable disables authentication.
func (s *authServer) AuthDisable(
	ctx context.Context, _ *pb.AuthDisableRequest,
) (*pb.AuthDisableResponse, error) {
	header, err := s.change(ctx, auth.Disable)
	return &pb.AuthDisableResponse{Header: header}, err
}

// UserAdd adds a user without roles.
func (s *authServer) UserAdd(
	ctx context.Context, r *pb.AuthUserAddRequest,
) (*pb.AuthUserAddResponse, error) {
	var hash []byte
	if r.Name != "" && !r.GetOptions().GetNoPassword() {
		var err error
		if hash, err = s.passwordHash(ctx, r.Password, r.HashedPassword); err != nil {
			return nil, toEtcdError(err)
		}
	}
	header, err := s.change(auth.WithNewPassword(ctx, r.Password), auth.AddUser(r.Name, hash))
	return &pb.AuthUserAddResponse{Header: header}, err
}

// UserDelete deletes a user.
func (s *authServer) UserDelete(
	ctx context.Context, r *pb.AuthUserDeleteRequest,
) (*pb.AuthUserDeleteResponse, error) {
	header, err := s.change(ctx, auth.DeleteUser(r.Name))
	return &pb.AuthUserDeleteResponse{Header: header}, err
}

// UserChangePassword replaces a user's password.
func (s *authServer) UserChangePassword(
	ctx context.Context, r *pb.AuthUserChangePasswordRequest,
) (*pb.AuthUserChangePasswordResponse, error) {
	hash, err := s.passwordHash(ctx, r.Password, r.HashedPassword)
	if err != nil {
		return nil, toEtcdError(err)
	}
	header, err := s.change(auth.WithNewPassword(ctx, r.Password), auth.SetPassword(r.Name, hash))
	return &pb.AuthUserChangePasswordResponse{Header: header}, err
}

// UserGrantRole gives a user a role.
func (s *authServer) UserGrantRole(
	ctx context.Context, r *pb.AuthUserGrantRoleRequest,
) (*pb.AuthUserGrantRoleResponse, error) {
	header, err := s.change(ctx, auth.GrantRole(r.User, r.Role))
	return &pb.AuthUserGrantRoleResponse{Header: header}, err
}

// UserRevokeRole takes a role from a user.
func (s *authServer) UserRevokeRole(
	ctx context.Context, r *pb.AuthUserRevokeRoleRequest,
) (*pb.AuthUserRevokeRoleResponse, error) {
	header, err := s.change(ctx, auth.RevokeRole(r.Name, r.Role))
	return &pb.AuthUserRevokeRoleResponse{Header: header}, err
}

// RoleAdd adds a role without permissions.
func (s *authServer) RoleAdd(
	ctx context.Context, r *pb.AuthRoleAddRequest,
) (*pb.AuthRoleAddResponse, error) {
	header, err := s.change(ctx, auth.AddRole(r.Name))
	return &pb.AuthRoleAddResponse{Header: header}, err
}

// RoleDelete deletes a role and takes it from all users.
func (s *authServer) RoleDelete(
	ctx context.Context, r *pb.AuthRoleDeleteRequest,
) (*pb.AuthRoleDeleteResponse, error) {
	header, err := s.change(ctx, auth.DeleteRole(r.Role))
	return &pb.AuthRoleDeleteResponse{Header: header}, err
}

// RoleGrantPermission gives a role a permission.
func (s *authServer) RoleGrantPermission(
	ctx context.Context, r *pb.AuthRoleGrantPermissionRequest,
) (*pb.AuthRoleGrantPermissionResponse, error) {
	if r.Perm == nil {
		return nil, toEtcdError(auth.ErrPermissionMissing)
	}
	header, err := s.change(ctx, auth.GrantPermission(r.Name, auth.Permission{
		Key: r.Perm.Key, RangeEnd: r.Perm.RangeEnd, Access: auth.Access(r.Perm.PermType),
	}))
	return &pb.AuthRoleGrantPermissionResponse{Header: header}, err
}

// RoleRevokePermission takes a permission from a role.
func (s *authServer) RoleRevokePermission(
	ctx context.Context, r *pb.AuthRoleRevokePermissionRequest,
) (*pb.AuthRoleRevokePermissionResponse, error) {
	header, err := s.change(ctx, auth.RevokePermission(r.Role, r.Key, r.RangeEnd))
	return &pb.AuthRoleRevokePermissionResponse{Header: header}, err
}
