package etcdapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/types"

	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/netaddr"
)

// MemberAdd adds a node that is not started yet. Unless it is a learner, it becomes a
// voter once it has caught up.
func (s *clusterServer) MemberAdd(
	ctx context.Context, r *pb.MemberAddRequest,
) (*pb.MemberAddResponse, error) {
	if s.nodes == nil {
		return s.UnimplementedClusterServer.MemberAdd(ctx, r)
	}
	peer, err := s.peerOf(ctx, 0, r.PeerURLs)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.api.requestTimeout)
	defer cancel()
	if err := s.requireSteadyQuorum(ctx, 0); err != nil {
		return nil, err
	}
	add := s.nodes.AddNode
	if r.IsLearner {
		if err := s.requireRoomForLearner(ctx); err != nil {
			return nil, err
		}
		add = s.nodes.AddLearner
	}
	id, err := add(ctx, "", peer)
	if err != nil {
		return nil, toMemberError(err)
	}
	st, err := s.api.store.Status(ctx)
	if err != nil {
		return nil, toEtcdError(err)
	}
	members := s.membersOf(st.Nodes)
	added := s.member(&kv.NodeStatus{ID: id, Peer: peer})
	added.IsLearner = r.IsLearner
	if find(members, uint64(id)) == nil { // this node has not heard of it yet
		members = append(members, added)
	}
	return &pb.MemberAddResponse{Header: s.api.header(ctx, 0), Member: added, Members: members}, nil
}

// requireRoomForLearner refuses a learner beyond Options.LearnersMax. Concurrent calls may pass:
// the limit only bounds the load of catching up.
func (s *clusterServer) requireRoomForLearner(ctx context.Context) error {
	if s.learnersMax == nil {
		return nil
	}
	if s.refreshMap != nil {
		if err := s.refreshMap(ctx); err != nil {
			return toMemberError(err)
		}
	}
	st, err := s.api.store.Status(ctx)
	if err != nil {
		return toEtcdError(err)
	}
	learners := 0
	for _, n := range st.Nodes {
		if n.Learner && !n.Leaving {
			learners++
		}
	}
	if learners < *s.learnersMax {
		return nil
	}
	return cmp.Or(s.api.requireRoot(ctx, "change the members"), rpctypes.ErrGRPCTooManyLearners)
}

// requireSteadyQuorum refuses a change while the quorum depends on members that have just
// connected: they may be in a crash loop. removed is the member to remove, 0 for an addition.
// Removing one that is not part of the quorum is always allowed.
func (s *clusterServer) requireSteadyQuorum(ctx context.Context, removed kv.NodeID) error {
	if !s.strict {
		return nil
	}
	st, err := s.api.store.Status(ctx)
	if err != nil {
		return toEtcdError(err)
	}
	voters, steady, affectsQuorum := 0, 0, removed == 0
	for _, n := range st.Nodes {
		if n.IsLearner() || n.Name == "" || n.Leaving {
			continue
		}
		voters++
		if n.Connected && !n.JustConnected {
			steady++
		}
		affectsQuorum = affectsQuorum || n.ID == removed && n.Connected
	}
	if !affectsQuorum || verdict.IsMajority(steady, voters) {
		return nil
	}
	return cmp.Or(s.api.requireRoot(ctx, "change the members"), rpctypes.ErrGRPCUnhealthy)
}

// toMemberError converts the error of a membership change. Membership can't change until
// the cluster knows all its members.
func toMemberError(err error) error {
	if errors.Is(err, kv.ErrNotReady) {
		return rpctypes.ErrGRPCUnhealthy
	}
	return toEtcdError(err)
}

// peerOf returns the peer address for the URLs of a member, which is 0 for a new one. It refuses
// URLs at which another node listens.
func (s *clusterServer) peerOf(ctx context.Context, id kv.NodeID, urls []string) (string, error) {
	parsed, err := netaddr.ParseList(strings.Join(urls, ","))
	if _, strict := types.NewURLs(urls); err != nil || strict != nil {
		return "", rpctypes.ErrGRPCMemberBadURLs
	}
	peer := netaddr.Peer(parsed)
	st, err := s.api.store.Status(ctx)
	for _, u := range parsed {
		err = cmp.Or(err, st.CheckPeer(u.Addr))
	}
	if err != nil {
		return "", toEtcdError(err)
	}
	for _, n := range st.Nodes { // the map itself refuses equal addresses
		if n.ID != id && n.Peer != peer && netaddr.Overlap(n.Peer, peer) {
			return "", rpctypes.ErrGRPCPeerURLExist
		}
	}
	return peer, nil
}

func find(members []*pb.Member, id uint64) *pb.Member {
	i := slices.IndexFunc(members, func(m *pb.Member) bool { return m.ID == id })
	if i < 0 {
		return nil
	}
	return members[i]
}

// MemberRemove removes a node, and answers once it may be switched off. If the call times out, the
// removal continues.
func (s *clusterServer) MemberRemove(
	ctx context.Context, r *pb.MemberRemoveRequest,
) (*pb.MemberRemoveResponse, error) {
	if s.nodes == nil {
		return s.UnimplementedClusterServer.MemberRemove(ctx, r)
	}
	waiting, cancel := s.withDeadline(ctx)
	defer cancel()
	id := kv.NodeID(r.ID)
	if err := s.requireSteadyQuorum(waiting, id); err != nil {
		return nil, err
	}
	refusal := s.removals.settle(id, s.nodes.RemoveNode(waiting, id), kv.ErrNodeNotFound)
	if refusal != nil && !errors.Is(refusal, kv.ErrInvalid) {
		return nil, toMemberError(refusal)
	}
	isDown := func(n kv.NodeStatus) bool { return !n.Connected && n.Name != "" && !n.Learner }
	st, err := s.api.store.Status(ctx)
	switch {
	case err != nil:
		return nil, toEtcdError(err)
	case refusal != nil && slices.ContainsFunc(st.Nodes, isDown):
		return nil, rpctypes.ErrGRPCUnhealthy
	case refusal != nil:
		return nil, rpctypes.ErrGRPCMemberNotEnoughStarted
	}
	members := s.membersOf(st.Nodes)
	return &pb.MemberRemoveResponse{Header: s.api.header(ctx, 0), Members: members}, nil
}

// withDeadline applies the request timeout, unless the client has set a deadline.
func (s *clusterServer) withDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, s.api.requestTimeout)
}

// unconfirmed tracks membership changes that continued after their call failed. If one
// completes between two attempts, the retry finds nothing to do and would otherwise never
// succeed.
type unconfirmed struct{ members sync.Map }

// settle returns the result to report for an attempt. done is the error that means the
// change is already made.
func (u *unconfirmed) settle(id kv.NodeID, err, done error) error {
	switch {
	case errors.Is(err, kv.ErrUnfinished), errors.Is(err, kv.ErrUncertain):
		u.members.Store(id, nil)
	case err == nil, errors.Is(err, done):
		if _, ok := u.members.LoadAndDelete(id); ok {
			return nil
		}
	}
	return err
}

// MemberUpdate changes a node's peer address.
func (s *clusterServer) MemberUpdate(
	ctx context.Context, r *pb.MemberUpdateRequest,
) (*pb.MemberUpdateResponse, error) {
	if s.nodes == nil {
		return s.UnimplementedClusterServer.MemberUpdate(ctx, r)
	}
	peer, err := s.peerOf(ctx, kv.NodeID(r.ID), r.PeerURLs)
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
		m.PeerURLs = urlsOf(peer, s.peersSpeakTLS)
	}
	return &pb.MemberUpdateResponse{Header: s.api.header(ctx, 0), Members: members}, nil
}

// MemberPromote promotes a learner, and responds once it is a voter in all its shards.
func (s *clusterServer) MemberPromote(
	ctx context.Context, r *pb.MemberPromoteRequest,
) (*pb.MemberPromoteResponse, error) {
	if s.nodes == nil {
		return s.UnimplementedClusterServer.MemberPromote(ctx, r)
	}
	ctx, cancel := s.withDeadline(ctx)
	defer cancel()
	id := kv.NodeID(r.ID)
	switch err := s.promotions.settle(id, s.nodes.PromoteNode(ctx, id), kv.ErrInvalid); {
	case errors.Is(err, kv.ErrConflict), errors.Is(err, kv.ErrUnfinished):
		return nil, rpctypes.ErrGRPCLearnerNotReady
	case errors.Is(err, kv.ErrInvalid):
		return nil, rpctypes.ErrGRPCMemberNotLearner
	case err != nil:
		return nil, toMemberError(err)
	}
	members, err := s.members(ctx)
	if err != nil {
		return nil, err
	}
	return &pb.MemberPromoteResponse{Header: s.api.header(ctx, 0), Members: members}, nil
}
