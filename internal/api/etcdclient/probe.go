package etcdclient

import (
	"context"
	"errors"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// probe is what an endpoint has said of itself.
type probe struct {
	// err means that it has not answered.
	err error
	follow.Head
	// node is one of members. These are nil if it does not list them; proxied means that grpc-proxy
	// lists its own.
	node    uint64
	members []uint64
	proxied bool
	// isEtcd means that its member ID is a hash. Miruvor numbers its nodes.
	isEtcd bool
	// loop says how it leads back to the follower, conflict why it lacks the follower's history.
	loop, conflict string
	// continues means that the last survey has accepted the same socket.
	continues bool
}

// identify sets the channel's probe, by reads only.
func (ch *channel) identify(ctx context.Context, want follow.Identity, own *follow.Sample) {
	if ch.err = ch.findLoop(ctx, want.Follower); ch.err != nil || ch.loop != "" {
		return // a read of keys would come back to this client
	}
	resp, err := ch.read(ctx, headRequest(0))
	ch.isEtcd = resp.GetHeader().GetMemberId() > math.MaxUint32
	if ch.Head, ch.err = headOf(resp), err; ch.err == nil {
		ch.err = ch.readMembers(ctx)
	}
	if ch.err == nil && ch.Cluster == want.Source {
		read := func(req kv.RangeRequest) (kv.RangeResponse, error) {
			resp, err := ch.read(ctx, rangeRequest(&req))
			return *rangeResponse(&req, resp), err
		}
		ch.conflict, ch.err = own.Conflict(ch.Revision, read)
	}
}

func (ch *channel) read(ctx context.Context, req *pb.RangeRequest) (*pb.RangeResponse, error) {
	return try(ctx, ch, quickRead, unary[pb.RangeResponse]("KV/Range", req))
}

// findLoop sets loop. An ID alone shows none: clusters with equal settings have the same.
func (ch *channel) findLoop(ctx context.Context, follower kv.ClusterID) error {
	var resp *pb.RangeResponse
	read := func(ctx context.Context, req kv.RangeRequest) (_ kv.RangeResponse, err error) {
		resp, err = ch.read(ctx, rangeRequest(&req))
		return *rangeResponse(&req, resp), err
	}
	source, follows, err := follow.SourceOf(ctx, read)
	switch {
	case !follows || follower == 0:
	case headOf(resp).Cluster == follower:
		ch.loop = "leads to the follower itself"
	case source == follower:
		ch.loop = "leads to a follower of this follower"
	}
	return err
}

func (ch *channel) readMembers(ctx context.Context) error {
	list, err := try(ctx, ch, quickRead,
		unary[pb.MemberListResponse]("Cluster/MemberList", &pb.MemberListRequest{}))
	if errors.Is(err, kv.ErrNoLeader) { // any other error is a refusal to tell
		return err
	}
	ch.node, ch.proxied = list.GetHeader().GetMemberId(), err == nil && list.Header == nil
	for _, m := range list.GetMembers() {
		ch.members = append(ch.members, m.ID)
	}
	if ch.proxied || !slices.Contains(ch.members, ch.node) {
		ch.members = nil
	}
	return nil
}
