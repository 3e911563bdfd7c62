package etcdapi

import (
	"context"
	"errors"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// A refusal for load has the code Unavailable, the only one that etcd's clients retry. But clientv3
// turns etcd's text into ErrTooManyRequests, whatever the code, and then retries no unary call.
var (
	errTooMany    = status.Error(codes.Unavailable, rpctypes.ErrTooManyRequests.Error())
	errRetryLater = status.Error(codes.Unavailable,
		"retry later: "+rpctypes.ErrTooManyRequests.Error())
)

// refusalOf returns a method's refusal for load. clientv3 never repeats a write, so those keep the
// text by which its callers know that nothing was changed.
func refusalOf(method string) error {
	switch service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/"); {
	case service == "etcdserverpb.KV" && !strings.HasPrefix(name, "Range"),
		service == "v3lockpb.Lock", service == "v3electionpb.Election":
		return errTooMany
	}
	return errRetryLater
}

// errorTable maps the store's errors to etcd's. The first match wins, so ErrUncertain
// comes before all others that an error may wrap.
var errorTable = []struct{ sentinel, answer error }{
	{kv.ErrUncertain, rpctypes.ErrGRPCTimeout},
	{kv.ErrTooLarge, rpctypes.ErrGRPCRequestTooLarge},
	{kv.ErrTooManyOps, rpctypes.ErrGRPCTooManyOps},
	{kv.ErrDuplicateKey, rpctypes.ErrGRPCDuplicateKey},
	{kv.ErrKeyNotFound, rpctypes.ErrGRPCKeyNotFound},
	{kv.ErrCompacted, rpctypes.ErrGRPCCompacted},
	{kv.ErrFutureRevision, rpctypes.ErrGRPCFutureRev},
	{kv.ErrLeaseNotFound, rpctypes.ErrGRPCLeaseNotFound},
	{kv.ErrLeaseExists, rpctypes.ErrGRPCLeaseExist},
	{kv.ErrLeaseTTLTooLarge, rpctypes.ErrGRPCLeaseTTLTooLarge},
	{kv.ErrNoSpace, rpctypes.ErrGRPCNoSpace},
	{kv.ErrNotLeader, rpctypes.ErrGRPCNotLeader},
	{kv.ErrBadTransferee, rpctypes.ErrGRPCBadLeaderTransferee},
	{kv.ErrNodeNotFound, rpctypes.ErrGRPCMemberNotFound},
	{kv.ErrNodeExists, rpctypes.ErrGRPCPeerURLExist},
	{kv.ErrUnfinished, rpctypes.ErrGRPCTimeout},
	{kv.ErrNoLeader, rpctypes.ErrGRPCNoLeader},
	{kv.ErrTimeout, rpctypes.ErrGRPCTimeout},
	{kv.ErrConflict, errTooMany},
	{kv.ErrTooManyRequests, errTooMany},
	{kv.ErrStopped, rpctypes.ErrGRPCStopped},
	{kv.ErrNotReady, rpctypes.ErrGRPCNoLeader},
	{kv.ErrFenced, rpctypes.ErrGRPCCorrupt}, // as from an etcd that is fenced
	{kv.ErrCorrupt, rpctypes.ErrGRPCCorrupt},

	{auth.ErrNotEnabled, rpctypes.ErrGRPCAuthNotEnabled},
	{auth.ErrRootUserMissing, rpctypes.ErrGRPCRootUserNotExist},
	{auth.ErrRootRoleMissing, rpctypes.ErrGRPCRootRoleNotExist},
	{auth.ErrUserExists, rpctypes.ErrGRPCUserAlreadyExist},
	{auth.ErrUserNotFound, rpctypes.ErrGRPCUserNotFound},
	{auth.ErrUserNameEmpty, rpctypes.ErrGRPCUserEmpty},
	{auth.ErrRoleExists, rpctypes.ErrGRPCRoleAlreadyExist},
	{auth.ErrRoleNotFound, rpctypes.ErrGRPCRoleNotFound},
	{auth.ErrRoleNameEmpty, rpctypes.ErrGRPCRoleEmpty},
	{auth.ErrRoleNotGranted, rpctypes.ErrGRPCRoleNotGranted},
	{auth.ErrPermissionMissing, rpctypes.ErrGRPCPermissionNotGiven},
	{auth.ErrPermissionNotGranted, rpctypes.ErrGRPCPermissionNotGranted},
	{auth.ErrNotAllowed, rpctypes.ErrGRPCInvalidAuthMgmt},
	{auth.ErrNoCredentials, rpctypes.ErrGRPCUserEmpty},
	{auth.ErrSignIn, rpctypes.ErrGRPCAuthFailed},
	{auth.ErrToken, rpctypes.ErrGRPCInvalidAuthToken},
	{auth.ErrTokenRevision, rpctypes.ErrGRPCAuthOldRevision},
	{kv.ErrPermissionDenied, rpctypes.ErrGRPCPermissionDenied},
}

// toEtcdError converts an error of the store to a gRPC status.
func toEtcdError(err error) error {
	if err == nil {
		return nil
	}
	for _, a := range errorTable {
		if errors.Is(err, a.sentinel) {
			return a.answer
		}
	}
	switch {
	case errors.Is(err, kv.ErrInvalid):
		return status.Error(codes.InvalidArgument, err.Error())
	case errors.Is(err, kv.ErrTenantNotFound):
		return status.Error(codes.NotFound, err.Error())
	case errors.Is(err, kv.ErrTenantLost):
		return status.Error(codes.DataLoss, err.Error())
	case errors.Is(err, context.Canceled):
		return status.FromContextError(context.Canceled).Err()
	case errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(context.DeadlineExceeded).Err()
	}
	if _, ok := status.FromError(err); ok {
		return err
	}
	return status.Error(codes.Unknown, err.Error())
}
