// Package trips has the requests of etcd's API whose round trips between members are counted.
//
// It times them, and its callers delay the members' messages: a test of package server in virtual
// time, and bench/trips beside etcd. A Client is for one goroutine.
package trips

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

const (
	// user may read and write the keys from prefix to prefixEnd. root would skip checks.
	user, password    = "app", "secret"
	prefix, prefixEnd = "app/", "app0"
	// After leaseAge, Miruvor has written a checkpoint of a lease with leaseSeconds, and has
	// forgotten that the user may use it.
	leaseSeconds = 20
	leaseAge     = 2500 * time.Millisecond
)

// Client sends requests to one member.
type Client struct {
	conn   *grpc.ClientConn
	kv     pb.KVClient
	leases pb.LeaseClient
	locks  v3lockpb.LockClient
	auth   pb.AuthClient
}

// NewClient returns a client. The caller keeps conn, and closes it.
func NewClient(conn *grpc.ClientConn) *Client {
	return &Client{
		conn, pb.NewKVClient(conn), pb.NewLeaseClient(conn), v3lockpb.NewLockClient(conn),
		pb.NewAuthClient(conn),
	}
}

// Leads reports whether the member is the leader.
func (c *Client) Leads(ctx context.Context) (bool, error) {
	st, err := pb.NewMaintenanceClient(c.conn).Status(ctx, &pb.StatusRequest{})
	return err == nil && st.Leader == st.Header.MemberId, err
}

// EnableUsers adds root and a user for the keys below app/, and enables authentication.
func (c *Client) EnableUsers(ctx context.Context) (err error) {
	note := func(_ any, failure error) { err = errors.Join(err, failure) }
	for _, name := range []string{"root", user} {
		note(c.auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name}))
		note(c.auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: password}))
		note(c.auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name}))
	}
	note(c.auth.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{
		Name: user, Perm: &authpb.Permission{
			PermType: authpb.Permission_READWRITE, Key: []byte(prefix), RangeEnd: []byte(prefixEnd),
		},
	}))
	note(c.auth.AuthEnable(ctx, &pb.AuthEnableRequest{}))
	return err
}

// SignIn returns a context with a token of that user.
func (c *Client) SignIn(ctx context.Context) (context.Context, error) {
	resp, err := c.auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: user, Password: password})
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, resp.GetToken()), err
}

// Time sends each of Requests several times, and returns the latencies by name. With users it signs
// in first; without, it leaves out the sign-in.
func (c *Client) Time(
	ctx context.Context, users bool, times int,
) (_ map[string][]time.Duration, err error) {
	if users {
		if ctx, err = c.SignIn(ctx); err != nil {
			return nil, err
		}
	}
	latencies := map[string][]time.Duration{}
	for _, r := range Requests {
		if r.needsUsers && !users {
			continue
		}
		if latencies[r.Name], err = c.time(ctx, r, times); err != nil {
			return nil, fmt.Errorf("%s: %w", r.Name, err)
		}
	}
	return latencies, nil
}

func (c *Client) time(ctx context.Context, r Request, times int) (took []time.Duration, _ error) {
	ctx, cancel := context.WithCancel(ctx) // it ends the streams
	defer cancel()
	for range times {
		one := &call{Client: c, ctx: ctx, key: []byte(prefix + rand.Text())}
		for _, prepare := range r.before {
			if err := prepare(one); err != nil {
				return nil, err
			}
		}
		began := time.Now()
		if err := r.send(one); err != nil {
			return nil, err
		}
		took = append(took, time.Since(began))
		if one.lease != 0 { // its expiry would delay another request
			if err := revoke(one); err != nil {
				return nil, err
			}
		}
	}
	return took, nil
}
