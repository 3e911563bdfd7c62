package trips

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

// Request is a kind of request.
type Request struct {
	Name string
	// send is timed, and before is not.
	send       step
	before     []step
	needsUsers bool
}

type step func(*call) error

// Requests are all kinds, in the order of the tables.
var Requests = []Request{
	{Name: "put", send: put},
	{Name: "put with a new lease", send: put, before: []step{grant}},
	{Name: "get", send: get, before: []step{put}},
	{Name: "list", send: list},
	{Name: "transaction", send: txn},
	{Name: "grant", send: grant},
	{Name: "keep-alive", send: keepAlive, before: []step{grant, put, age}},
	{Name: "keep-alive, again at once", send: keepAlive, before: []step{grant, put, keepAlive}},
	{Name: "revoke", send: revoke, before: []step{grant, put}},
	{Name: "lock with a new lease", send: lock, before: []step{grant}},
	{Name: "sign-in", send: signIn, needsUsers: true},
	{Name: "300 watches", send: watch},
}

// call is what the steps of a request share. Its key is new.
type call struct {
	*Client
	ctx   context.Context
	key   []byte
	lease int64
}

func put(c *call) error {
	_, err := c.kv.Put(c.ctx, &pb.PutRequest{Key: c.key, Lease: c.lease})
	return err
}

func get(c *call) error {
	_, err := c.kv.Range(c.ctx, &pb.RangeRequest{Key: c.key})
	return err
}

func list(c *call) error {
	_, err := c.kv.Range(c.ctx, &pb.RangeRequest{Key: []byte(prefix), RangeEnd: []byte(prefixEnd)})
	return err
}

// txn creates the key if it does not exist.
func txn(c *call) error {
	create := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: c.key}}
	_, err := c.kv.Txn(c.ctx, &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: c.key, TargetUnion: &pb.Compare_Version{}}},
		Success: []*pb.RequestOp{{Request: create}},
	})
	return err
}

func grant(c *call) error {
	resp, err := c.leases.LeaseGrant(c.ctx, &pb.LeaseGrantRequest{TTL: leaseSeconds})
	c.lease = resp.GetID()
	return err
}

func age(c *call) error {
	select {
	case <-time.After(leaseAge):
	case <-c.ctx.Done():
	}
	return c.ctx.Err()
}

func keepAlive(c *call) error {
	stream, err := c.leases.LeaseKeepAlive(c.ctx)
	if err != nil {
		return err
	}
	if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: c.lease}); err != nil {
		return err
	}
	resp, err := stream.Recv()
	if err == nil && resp.TTL <= 0 {
		return fmt.Errorf("lease %d has expired", c.lease)
	}
	return err
}

func revoke(c *call) error {
	_, err := c.leases.LeaseRevoke(c.ctx, &pb.LeaseRevokeRequest{ID: c.lease})
	c.lease = 0
	return err
}

func lock(c *call) error {
	_, err := c.locks.Lock(c.ctx, &v3lockpb.LockRequest{Name: c.key, Lease: c.lease})
	return err
}

func signIn(c *call) error {
	_, err := c.SignIn(c.ctx)
	return err
}

// watch creates watches on one stream, each after the reply to the last, as clientv3 does. Every
// other one has a start revision.
func watch(c *call) error {
	stream, err := pb.NewWatchClient(c.conn).Watch(c.ctx)
	if err != nil {
		return err
	}
	for i := range int64(300) {
		err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: c.key, StartRevision: i % 2},
		}})
		if err != nil {
			return err
		}
		switch resp, err := stream.Recv(); {
		case err != nil:
			return err
		case !resp.Created || resp.Canceled:
			return fmt.Errorf("watch %d was not created: %v", i, resp)
		}
	}
	return nil
}
