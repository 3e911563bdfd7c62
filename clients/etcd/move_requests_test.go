package etcd

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
)

// requests draws requests for etcd, many of them odd. etcd refuses some.
type requests struct{ *rand.Rand }

func oneOf[T any](r requests, choices ...T) T { return choices[r.IntN(len(choices))] }

func (r requests) oneIn(n int) bool { return r.IntN(n) == 0 }

func (r requests) key() []byte {
	key := []byte(oneOf(r, "\x00", "\x00\x00", "a", "a\x00", "a/b", "b", "ü", "\xff", "\xff\xff"))
	if r.oneIn(150) {
		return append(key, make([]byte, oneOf(r, 70<<10, 1300<<10))...)
	}
	return key
}

func (r requests) end() []byte { return oneOf(r, nil, nil, nil, []byte{0}, []byte("b")) }

func (r requests) lease() int64 { return oneOf[int64](r, 1, 2, -1, math.MaxInt64, math.MinInt64) }

func (r requests) put() *pb.PutRequest {
	put := &pb.PutRequest{Key: r.key()}
	if r.oneIn(4) {
		put.Lease = r.lease()
	}
	size := r.IntN(4)
	if r.oneIn(150) {
		size = 5 << 20 // above a request's limit in Miruvor, and the size of its log entries
	}
	put.Value = bytes.Repeat([]byte{byte(r.Uint32())}, size)
	return put
}

func (r requests) ops(depth int) (ops []*pb.RequestOp) {
	for range r.IntN(4) {
		op := new(pb.RequestOp)
		switch {
		case depth > 0 && r.oneIn(4):
			op.Request = &pb.RequestOp_RequestTxn{RequestTxn: r.txn(depth - 1)}
		case r.oneIn(3):
			op.Request = &pb.RequestOp_RequestDeleteRange{
				RequestDeleteRange: &pb.DeleteRangeRequest{Key: r.key(), RangeEnd: r.end()},
			}
		default:
			op.Request = &pb.RequestOp_RequestPut{RequestPut: r.put()}
		}
		ops = append(ops, op)
	}
	return ops
}

func (r requests) txn(depth int) *pb.TxnRequest {
	isMissing := &pb.Compare{Key: r.key(), TargetUnion: &pb.Compare_Version{}}
	return &pb.TxnRequest{
		Compare: []*pb.Compare{isMissing}, Success: r.ops(depth), Failure: r.ops(depth),
	}
}

// many puts more keys than a follower replays at once. Later deletes and revocations cover them.
func (r requests) many() *pb.TxnRequest {
	txn, lease := new(pb.TxnRequest), oneOf(r, 0, r.lease())
	for i := range 4500 {
		txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{
			RequestPut: &pb.PutRequest{Key: fmt.Append(nil, "many/", i), Lease: lease},
		}})
	}
	return txn
}

type request struct {
	method  string
	message any
}

func (q request) send(ctx context.Context, conn *grpc.ClientConn) error {
	return conn.Invoke(ctx, "/etcdserverpb."+q.method, q.message, new(emptypb.Empty))
}

func (r requests) ofKeys() request {
	switch n := r.IntN(200); {
	case n == 0:
		return request{"KV/Txn", r.many()}
	case n < 25:
		ttl := oneOf[int64](r, 3600, 7200, 9_000_000_000)
		return request{"Lease/LeaseGrant", &pb.LeaseGrantRequest{ID: r.lease(), TTL: ttl}}
	case n < 35:
		return request{"Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: r.lease()}}
	case n < 45: // not in a transaction: etcd panics if that has deleted the key
		return request{"KV/Put", &pb.PutRequest{
			Key: r.key(), IgnoreValue: r.oneIn(2), IgnoreLease: r.oneIn(2),
		}}
	case n < 80:
		return request{"KV/Put", r.put()}
	}
	return request{"KV/Txn", r.txn(2)}
}

func (r requests) ofUsers() request {
	user, role := oneOf(r, "root", "a b/ü", "\x00"), oneOf(r, "root", "app", `"\`)
	p := &authpb.Permission{
		Key: []byte(oneOf(r, "a", "\x00")), RangeEnd: r.end(),
		PermType: oneOf(r, authpb.READ, authpb.WRITE, authpb.READWRITE, 7),
	}
	if r.oneIn(5) {
		return oneOf(r,
			request{"Auth/UserDelete", &pb.AuthUserDeleteRequest{Name: user}},
			request{"Auth/RoleDelete", &pb.AuthRoleDeleteRequest{Role: role}},
			request{"Auth/UserRevokeRole", &pb.AuthUserRevokeRoleRequest{Name: user, Role: role}},
			request{"Auth/RoleRevokePermission", &pb.AuthRoleRevokePermissionRequest{
				Role: role, Key: p.Key, RangeEnd: p.RangeEnd,
			}})
	}
	return oneOf(r,
		request{"Auth/UserAdd", &pb.AuthUserAddRequest{
			Name: user, Options: &authpb.UserAddOptions{NoPassword: r.oneIn(2)},
		}},
		request{"Auth/RoleAdd", &pb.AuthRoleAddRequest{Name: role}},
		request{"Auth/UserGrantRole", &pb.AuthUserGrantRoleRequest{User: user, Role: role}},
		request{"Auth/RoleGrantPermission", &pb.AuthRoleGrantPermissionRequest{
			Name: role, Perm: p,
		}})
}
