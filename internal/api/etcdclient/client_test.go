package etcdclient

import (
	"context"
	"errors"
	"net"
	"path"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// answers is a member: the errors of its methods. All others have an empty response.
type answers map[string]error

func (a answers) serve(_ any, stream grpc.ServerStream) error {
	signedIn := len(metadata.ValueFromIncomingContext(stream.Context(), "token")) > 0
	method, _ := grpc.MethodFromServerStream(stream)
	if err := a[path.Base(method)]; err != nil && (!signedIn || !needsSignIn(err, true)) {
		return err
	}
	return stream.SendMsg(new(emptypb.Empty))
}

// connect returns a client of some members. Those that are nil are down.
func connect(t *testing.T, members ...answers) *Client {
	o := Options{User: auth.Root, Password: "secret"}
	for _, m := range members {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		o.Endpoints = append(o.Endpoints, "http://"+listener.Addr().String())
		server := grpc.NewServer(grpc.UnknownServiceHandler(m.serve))
		if t.Cleanup(server.Stop); m == nil {
			server.Stop()
		}
		go func() { _ = server.Serve(listener) }()
	}
	c, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestTxnWhenTheFirstMemberFails(t *testing.T) {
	put, get := kv.Op{Put: &kv.PutRequest{}}, kv.Op{Range: &kv.RangeRequest{}}
	full := rpctypes.ErrGRPCNoSpace
	for name, test := range map[string]struct {
		op    kv.Op
		first answers
		want  error
	}{
		"down":             {put, nil, nil},
		"no leader":        {put, answers{"Txn": rpctypes.ErrGRPCNoLeader}, nil},
		"a put times out":  {put, answers{"Txn": rpctypes.ErrGRPCTimeout}, kv.ErrUncertain},
		"a get times out":  {get, answers{"Txn": rpctypes.ErrGRPCTimeout}, nil},
		"not root":         {put, answers{"Txn": rpctypes.ErrGRPCPermissionDenied}, kv.ErrNotReady},
		"fenced":           {put, answers{"Txn": rpctypes.ErrGRPCCorrupt}, kv.ErrFenced},
		"full":             {put, answers{"Txn": full}, kv.ErrNoSpace},
		"a delete if full": {kv.Op{Delete: &kv.DeleteRequest{}}, answers{"Txn": full}, nil},
		"full and fenced": {
			put, answers{"Txn": full, "DeleteRange": rpctypes.ErrGRPCCorrupt}, kv.ErrFenced,
		},
	} {
		c := connect(t, test.first, answers{})
		_, err := c.Txn(t.Context(), kv.TxnRequest{Success: []kv.Op{test.op}})
		if !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
}

func TestPeekTellsARefusal(t *testing.T) {
	for answer, want := range map[error]bool{
		rpctypes.ErrGRPCPermissionDenied:                                      true,
		status.Error(codes.Unavailable, "remote error: tls: bad certificate"): true,
		status.Error(codes.NotFound, "no tenant"):                             false,
	} {
		_, err := connect(t, answers{"Range": answer}, nil).Peek(t.Context(), kv.RangeRequest{})
		if errors.Is(err, follow.ErrDenied) != want {
			t.Errorf("for %v: %v", answer, err)
		}
	}
}

func etcd34(read, signIn error) answers {
	return answers{
		"AuthStatus": status.Error(codes.Unimplemented, ""), "Range": read, "Authenticate": signIn,
	}
}

func TestAuthStatusOfEtcd34(t *testing.T) {
	for name, member := range map[string]answers{
		"disabled":       etcd34(nil, rpctypes.ErrGRPCAuthNotEnabled),
		"by password":    etcd34(rpctypes.ErrGRPCUserEmpty, nil),
		"by certificate": etcd34(nil, rpctypes.ErrGRPCAuthFailed),
	} {
		got, err := connect(t, member).authStatus(t.Context())
		if err != nil || got.Enabled == (name == "disabled") {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func TestOnlyEtcd34GetsPasswords(t *testing.T) {
	old := connect(t, etcd34(rpctypes.ErrGRPCUserEmpty, nil))
	for c, want := range map[*Client]string{old: "plain", connect(t, answers{}): "hash"} {
		req := &pb.AuthUserChangePasswordRequest{HashedPassword: "hash"}
		calls := authCalls{{request: req}}
		err := c.adaptPasswords(auth.WithNewPassword(t.Context(), "plain"), calls)
		if err != nil || req.Password+req.HashedPassword != want {
			t.Errorf("it sends %v, want %s: %v", req, want, err)
		}
		if err := c.adaptPasswords(t.Context(), calls); (err != nil) != (c == old) {
			t.Errorf("with only a hash: %v", err)
		}
	}
}

func TestFollowerDoesNotLockItselfOut(t *testing.T) {
	with := func(password string, roles ...string) *auth.Tables {
		hash, _ := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
		root := auth.User{Name: auth.Root, PasswordHash: hash, Roles: roles}
		return &auth.Tables{Enabled: true, Users: []auth.User{root}}
	}
	c := connect(t, answers{})
	for after, want := range map[*auth.Tables]error{
		with("secret", auth.Root): nil, with("other", auth.Root): kv.ErrInvalid,
		with("secret"): kv.ErrInvalid, {Enabled: true}: kv.ErrInvalid,
	} {
		if err := c.ChangeUsers(t.Context(), new(auth.Tables), after); !errors.Is(err, want) {
			t.Errorf("%+v: %v, want %v", after, err, want)
		}
	}
}

func TestUnansweredTokenIsReplaced(t *testing.T) {
	ch := connect(t, answers{}).surveys.latest().channels[0]
	ch.token.Store(new("from before the restore"))
	restored := func(ctx context.Context, _ *grpc.ClientConn) (any, error) {
		if md, _ := metadata.FromOutgoingContext(ctx); md.Get("token")[0] == "" { // a new one
			return nil, nil
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	for i, fails := range []bool{true, false} {
		_, err := try(t.Context(), ch, policy{timeout: time.Millisecond}, restored)
		if (err != nil) != fails {
			t.Errorf("call %d: %v", i, err)
		}
	}
}
