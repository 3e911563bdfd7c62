package etcdapi

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/kv"
)

// MemberAdd adds a node that is not started yet. Whether the request wants a learner
// makes no difference: a new node gets a vote once it has caught up.
func (s *clusterServer) MemberAdd(
	ctx context.Context, r *pb.MemberAddRequest,
) (*pb.MemberAddResponse, error) {
	if s.nodes == nil {
		return s.UnimplementedClusterServer.MemberAdd(ctx, r)
	}
	peer, err := s.peerOf(ctx, r.PeerURLs)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.api.requestTimeout)
	defer cancel()
	id, err := s.nodes.AddNode(ctx, "", peer)
	if err != nil {
		return nil, toMemberError(err)
	}
	members, err := s.members(ctx)
	if err != nil {
		return nil, err
	}
	added := s.member(&kv.NodeStatus{ID: id, Peer: peer})
	added.IsLearner = r.IsLearner
	if find(members, uint64(id)) == nil { // this node has not heard of it yet
		members = append(members, added)
	}
	return &pb.MemberAddResponse{Header: s.api.header(0), Member: added, Members: members}, nil
}

// toMemberError converts an error of a change. The members can't change while the
// cluster does not know all of them.
func toMemberError(err error) error {
	if errors.Is(err, kv.ErrNotReady) {
		return rpctypes.ErrGRPCUnhealthy
	}
	return toEtcdError(err)
}

// peerOf is peerAddress, but refuses an address at which a running node serves clients.
func (s *clusterServer) peerOf(ctx context.Context, urls []string) (string, error) {
	peer, err := peerAddress(urls)
	if err != nil {
		return "", err
	}
	st, err := s.api.store.Status(ctx)
	if err == nil {
		err = st.CheckPeer(peer)
	}
	if err != nil {
		return "", toEtcdError(err)
	}
	return peer, nil
}

// peerAddress returns the host and port of a node's URLs. There must be exactly one.
func peerAddress(urls []string) (string, error) {
	parsed, err := types.NewURLs(urls)
	switch {
	case err != nil || parsed[0].Host == "": // unix://
		return "", rpctypes.ErrGRPCMemberBadURLs
	case len(parsed) > 1:
		return "", status.Errorf(codes.InvalidArgument, "there are %d peer URLs, a node has one",
			len(parsed))
	}
	return parsed[0].Host, nil
}

func find(members []*pb.Member, id uint64) *pb.Member {
	i := slices.IndexFunc(members, func(m *pb.Member) bool { return m.ID == id })
	if i < 0 {
		return nil
	}
	return members[i]
}

// MemberRemove removes a node. It waits a while for other nodes to take over its
// replicas. If that takes longer, the list of members has the node until then.
func (s *clusterServer) MemberRemove(
	ctx context.Context, r *pb.MemberRemoveRequest,
) (*pb.MemberRemoveResponse, error) {
	if s.nodes == nil {
		return s.UnimplementedClusterServer.MemberRemove(ctx, r)
	}
	ctx, cancel := context.WithTimeout(ctx, s.api.requestTimeout)
	defer cancel()
	err := s.nodes.RemoveNode(ctx, kv.NodeID(r.ID))
	if errors.Is(err, kv.ErrInvalid) { // it is the last one
		return nil, rpctypes.ErrGRPCMemberNotEnoughStarted
	}
	if err != nil {
		return nil, toMemberError(err)
	}
	members, err := s.awaitLeft(ctx, r.ID)
	if err != nil {
		return nil, err
	}
	return &pb.MemberRemoveResponse{Header: s.api.header(0), Members: members}, nil
}

// awaitLeft waits until a node has left the cluster, or for half of a request's time.
// It returns the members.
func (s *clusterServer) awaitLeft(ctx context.Context, id uint64) ([]*pb.Member, error) {
	const pause = 20 * time.Millisecond
	late := time.NewTimer(s.api.requestTimeout / 2)
	defer late.Stop()
	ticker := time.NewTicker(pause)
	defer ticker.Stop()
	for {
		members, err := s.members(ctx)
		if err != nil || find(members, id) == nil {
			return members, err
		}
		select {
		case <-ticker.C:
		case <-late.C:
			return members, nil
		case <-ctx.Done():
			return nil, toEtcdError(ctx.Err())
		}
	}
}

// MemberUpdate changes a node's address for other nodes.
func (s *clusterServer) MemberUpdate(
	ctx context.Context, r *pb.MemberUpdateRequest,
) (*pb.MemberUpdateResponse, error) {
	if s.nodes == nil {
		return s.UnimplementedClusterServer.MemberUpdate(ctx, r)
	}
	peer, err := s.peerOf(ctx, r.PeerURLs)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.api.requestTimeout)
	defer cancel()
	if err := s.nodes.MoveNode(ctx, kv.NodeID(r.ID), peer); err != nil {
		return nil, toMemberError(err)
	}
	members, err := s.members(ctx)
	if err != nil {
		return nil, err
	}
	if m := find(members, r.ID); m != nil { // this node may not have heard of it yet
		m.PeerURLs = []string{s.peerURL(peer)}
	}
	return &pb.MemberUpdateResponse{Header: s.api.header(0), Members: members}, nil
}

// promotions decides which calls of MemberPromote succeed at this node. A learner gets its
// vote by itself, often before the first call, and the cluster keeps no record of calls.
type promotions struct {
	mu sync.Mutex
	// told has the members that a client asked this node to promote, and whether a call has
	// succeeded since.
	told map[kv.NodeID]bool
}

// promote returns the answer to a call. It is nil once for a member that was a learner.
func (p *promotions) promote(n *kv.NodeStatus, isLearner bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	told, asked := p.told[n.ID]
	if !isLearner && (told || !asked && !n.Added) {
		return rpctypes.ErrGRPCMemberNotLearner
	}
	if p.told == nil {
		p.told = map[kv.NodeID]bool{}
	}
	p.told[n.ID] = !isLearner
	if isLearner {
		return rpctypes.ErrGRPCLearnerNotReady
	}
	return nil
}

// MemberPromote never changes anything: a learner gets its vote by itself once it has
// caught up. Until then the error says that it is not ready, and after that one call
// succeeds at each node.
func (s *clusterServer) MemberPromote(
	ctx context.Context, r *pb.MemberPromoteRequest,
) (*pb.MemberPromoteResponse, error) {
	if s.nodes == nil {
		return s.UnimplementedClusterServer.MemberPromote(ctx, r)
	}
	if err := s.api.requireRoot(ctx, "promote a member"); err != nil {
		return nil, err
	}
	status, err := s.api.store.Status(ctx)
	if err != nil {
		return nil, toEtcdError(err)
	}
	members := s.membersOf(status.Nodes)
	i := slices.IndexFunc(members, func(m *pb.Member) bool { return m.ID == r.ID })
	if i < 0 {
		return nil, rpctypes.ErrGRPCMemberNotFound
	}
	if err := s.promotions.promote(&status.Nodes[i], members[i].IsLearner); err != nil {
		return nil, err
	}
	return &pb.MemberPromoteResponse{Header: s.api.header(0), Members: members}, nil
}
