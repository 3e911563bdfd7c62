package etcdclient

import (
	"errors"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// refusals are the errors of etcd after which a request had no effect.
var refusals = []struct{ answer, sentinel error }{
	{rpctypes.ErrGRPCCorrupt, kv.ErrFenced},
	{rpctypes.ErrGRPCCompacted, kv.ErrCompacted},
	{rpctypes.ErrGRPCFutureRev, kv.ErrFutureRevision},
	{rpctypes.ErrGRPCRequestTooLarge, kv.ErrTooLarge},
	{rpctypes.ErrGRPCTooManyOps, kv.ErrTooManyOps},
	{rpctypes.ErrGRPCDuplicateKey, kv.ErrDuplicateKey},
	{rpctypes.ErrGRPCKeyNotFound, kv.ErrKeyNotFound},
	{rpctypes.ErrGRPCLeaseNotFound, kv.ErrLeaseNotFound},
	{rpctypes.ErrGRPCLeaseExist, kv.ErrLeaseExists},
	{rpctypes.ErrGRPCLeaseTTLTooLarge, kv.ErrLeaseTTLTooLarge},
	{rpctypes.ErrGRPCNoSpace, kv.ErrNoSpace},
	{rpctypes.ErrGRPCNoLeader, kv.ErrNoLeader},
	{rpctypes.ErrGRPCNotSupportedForLearner, kv.ErrNoLeader},
	{rpctypes.ErrGRPCRequestTooManyRequests, kv.ErrTooManyRequests},
	{rpctypes.ErrGRPCUserAlreadyExist, auth.ErrUserExists},
	{rpctypes.ErrGRPCUserNotFound, auth.ErrUserNotFound},
	{rpctypes.ErrGRPCRoleAlreadyExist, auth.ErrRoleExists},
	{rpctypes.ErrGRPCRoleNotFound, auth.ErrRoleNotFound},
	{rpctypes.ErrGRPCRoleNotGranted, auth.ErrRoleNotGranted},
	{rpctypes.ErrGRPCPermissionNotGranted, auth.ErrPermissionNotGranted},
}

// is reports whether err is one of etcd's. Its clients know them by their texts. Earlier releases
// send some with another prefix, such as "auth:".
func is(err, answer error) bool {
	_, text, _ := strings.Cut(status.Convert(answer).Message(), ":")
	return err != nil && strings.HasSuffix(err.Error(), text)
}

func needsSignIn(err error, hasToken bool) bool {
	return err != nil && (is(err, rpctypes.ErrGRPCUserEmpty) ||
		is(err, rpctypes.ErrGRPCInvalidAuthToken) || is(err, rpctypes.ErrGRPCAuthOldRevision) ||
		strings.HasSuffix(err.Error(), "revision in header is old") || // etcd 3.4
		!hasToken && is(err, rpctypes.ErrGRPCPermissionDenied))
}

// errTLS is from a member that runs, and needs other settings of TLS. Calls try the next member.
var errTLS = kv.Because(kv.ErrNoLeader, "the TLS handshake has failed")

// isTooLarge reports whether gRPC has refused to send or to receive a message.
func isTooLarge(err error) bool {
	return err != nil && strings.Contains(err.Error(), "message larger than max")
}

// translate returns the error of package kv for that of a member. One that is unavailable has
// kv.ErrNoLeader, or kv.ErrUncertain if it may have got a write.
func translate(endpoint string, err error, isWrite bool) error {
	if err == nil {
		return nil
	}
	var local unsent
	if errors.As(err, &local) {
		err, isWrite = local.error, false
	}
	sentinel, text := kv.ErrNoLeader, status.Convert(err).Message()
	if strings.Contains(text, "tls: ") { // gRPC passes on only the text
		sentinel = errTLS
	}
	switch {
	case needsSignIn(err, false) || is(err, rpctypes.ErrGRPCAuthFailed):
		sentinel = follow.ErrDenied
		text += "; --follow-user or --follow-cert must name a user with the role root, or a " +
			"tenant's own user; a tenant with a prefix needs root and --follow-tenant"
	case !isWrite && strings.Contains(text, "error reading server preface"):
		text += "; if it has TLS, give https:// and the certificates that it needs"
	case status.Code(err) == codes.InvalidArgument:
		sentinel = kv.ErrInvalid
	case status.Code(err) == codes.Unimplemented:
		sentinel = errors.ErrUnsupported
	case status.Code(err) == codes.NotFound && strings.Contains(text, "tenant"):
		sentinel = kv.ErrNotReady // the standby is about to remove it too
	case isTooLarge(err):
		sentinel = kv.ErrTooLarge
	case isWrite:
		sentinel = kv.ErrUncertain
	}
	for _, r := range refusals {
		if is(err, r.answer) {
			sentinel = r.sentinel
		}
	}
	return kv.Because(sentinel, "source %s: %s", endpoint, text)
}
