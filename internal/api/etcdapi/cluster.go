package etcdapi

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/netaddr"
)

// clusterServer is etcd's Cluster service. Members are nodes. Without a kv.NodeAdmin
// only MemberList is implemented.
type clusterServer struct {
	pb.UnimplementedClusterServer
	api *API
	// nodes is nil if members can't change.
	nodes                kv.NodeAdmin
	refreshMap           func(context.Context) error
	peersSpeakTLS        bool
	strict               bool
	learnersMax          *int
	removals, promotions unconfirmed
}

// MemberList lists the nodes. With Linearizable it first gets the current map, and fails
// while the node can't reach a quorum.
func (s *clusterServer) MemberList(
	ctx context.Context, r *pb.MemberListRequest,
) (*pb.MemberListResponse, error) {
	if r.Linearizable {
		if err := s.catchUp(ctx); err != nil {
			return nil, toEtcdError(err)
		}
	}
	members, err := s.members(ctx)
	if err != nil {
		return nil, err
	}
	// In etcd this header has no revision either.
	return &pb.MemberListResponse{Header: s.api.header(ctx, 0), Members: members}, nil
}

// catchUp gets the current members, which needs a majority of the system shard.
func (s *clusterServer) catchUp(ctx context.Context) error {
	if s.refreshMap == nil {
		return nil
	}
	return s.refreshMap(ctx)
}

func (s *clusterServer) members(ctx context.Context) ([]*pb.Member, error) {
	status, err := s.api.store.Status(ctx)
	if err != nil {
		return nil, toEtcdError(err)
	}
	return s.membersOf(status.Nodes), nil
}

func (s *clusterServer) membersOf(nodes []kv.NodeStatus) []*pb.Member {
	var members []*pb.Member
	for i := range nodes {
		members = append(members, s.member(&nodes[i]))
	}
	return members
}

// member converts a node. The client address of a node that this one has never met is
// unknown.
func (s *clusterServer) member(n *kv.NodeStatus) *pb.Member {
	m := &pb.Member{
		ID: uint64(n.ID), Name: n.Name, PeerURLs: urlsOf(n.Peer, s.peersSpeakTLS),
		// A node without a name has been added but never started.
		IsLearner: n.IsLearner() || n.Name == "",
	}
	m.ClientURLs = urlsOf(n.Client+","+n.MoreClients, false)
	return m
}

// urlsOf returns a list of addresses as sorted URLs. With allTLS, all of them have TLS.
func urlsOf(addresses string, allTLS bool) (urls []string) {
	for _, u := range netaddr.Split(addresses) {
		if u.TLS = u.TLS || allTLS; u.Addr != "" {
			urls = append(urls, u.String())
		}
	}
	slices.Sort(urls)
	return urls
}
