package etcdclient

import (
	"bytes"
	"context"
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/kv"
)

// LeaseGrant implements follow.Source.
func (c *Client) LeaseGrant(ctx context.Context, req kv.LeaseGrantRequest) (kv.Lease, error) {
	resp, err := invoke[pb.LeaseGrantResponse](ctx, c, write, "Lease/LeaseGrant",
		&pb.LeaseGrantRequest{ID: int64(req.ID), TTL: req.TTL})
	return leaseOf(resp), err
}

func leaseOf(resp interface {
	GetHeader() *pb.ResponseHeader
	GetID() int64
	GetTTL() int64
},
) kv.Lease {
	return kv.Lease{
		ID: kv.LeaseID(resp.GetID()), TTL: max(resp.GetTTL(), 0), Granted: resp.GetTTL(),
		Revision: revisionOf(resp.GetHeader()),
	}
}

// LeaseRevoke implements follow.Source.
func (c *Client) LeaseRevoke(ctx context.Context, id kv.LeaseID) (kv.Revision, error) {
	resp, err := invoke[pb.LeaseRevokeResponse](ctx, c, write, "Lease/LeaseRevoke",
		&pb.LeaseRevokeRequest{ID: int64(id)})
	return revisionOf(resp.GetHeader()), err
}

// LeaseKeepAlive implements follow.Source.
func (c *Client) LeaseKeepAlive(ctx context.Context, id kv.LeaseID) (kv.Lease, error) {
	return call(ctx, c, quickRead,
		func(ctx context.Context, to *grpc.ClientConn) (kv.Lease, error) {
			stream, err := pb.NewLeaseClient(to).LeaseKeepAlive(ctx)
			if err != nil {
				return kv.Lease{}, err
			}
			_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(id)}) // Recv has the error
			resp, err := stream.Recv()
			if err != nil {
				return kv.Lease{}, err
			}
			// grpc-proxy drops the answer if the stream is closed earlier.
			_ = stream.CloseSend()
			if _, _ = stream.Recv(); resp.TTL <= 0 { // etcd logs a stream that is cancelled
				err = rpctypes.ErrGRPCLeaseNotFound
			}
			return leaseOf(resp), err
		})
}

// LeaseTimeToLive implements follow.Source.
func (c *Client) LeaseTimeToLive(ctx context.Context, id kv.LeaseID, keys bool) (kv.Lease, error) {
	resp, err := invoke[pb.LeaseTimeToLiveResponse](ctx, c, quickRead, "Lease/LeaseTimeToLive",
		&pb.LeaseTimeToLiveRequest{ID: int64(id), Keys: keys})
	lease := leaseOf(resp)
	lease.Granted, lease.Keys = resp.GetGrantedTTL(), resp.GetKeys()
	if err == nil && lease.Granted <= 0 {
		return kv.Lease{}, kv.ErrLeaseNotFound
	}
	slices.SortFunc(lease.Keys, bytes.Compare)
	return lease, err
}

// Leases implements follow.Source.
func (c *Client) Leases(ctx context.Context) (kv.LeaseList, error) {
	return call(ctx, c, longRead,
		func(ctx context.Context, to *grpc.ClientConn) (kv.LeaseList, error) {
			resp, err := askCurrent(ctx, to, func() (*pb.LeaseLeasesResponse, error) {
				return pb.NewLeaseClient(to).LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
			})
			list := kv.LeaseList{Revision: revisionOf(resp.GetHeader())}
			for _, l := range resp.GetLeases() {
				list.IDs = append(list.IDs, kv.LeaseID(l.ID))
			}
			slices.Sort(list.IDs)
			return list, err
		})
}

// listTries bounds how often leases or users are listed for one answer.
const listTries = 5

// askCurrent returns the answer of a member that is current. A proxy spreads calls over members, so
// each try waits for more of them.
func askCurrent[R interface{ GetHeader() *pb.ResponseHeader }](
	ctx context.Context, conn *grpc.ClientConn, ask func() (R, error),
) (none R, _ error) {
	current, reads := map[uint64]bool{}, 1
	if channelOf(ctx).proxied {
		reads = 3 // the usual number of members
	}
	for try := range listTries {
		for range reads << try {
			member, err := awaitApplied(ctx, conn)
			if err != nil {
				return none, err
			}
			current[member] = true
		}
		resp, err := ask()
		if err != nil || current[resp.GetHeader().GetMemberId()] {
			return resp, err
		}
	}
	return none, errors.New("the member that has answered serves no reads")
}

// awaitApplied returns a member's ID once it has applied all that is committed. etcd answers some
// calls from the member's own state.
func awaitApplied(ctx context.Context, conn *grpc.ClientConn) (member uint64, _ error) {
	ctx, cancel := context.WithTimeout(ctx, quickRead.timeout)
	defer cancel()
	resp, err := pb.NewKVClient(conn).Range(ctx, headRequest(0))
	return resp.GetHeader().GetMemberId(), err
}
