package etcdclient

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// probe is what an endpoint has said of itself.
type probe struct {
	// err means that it has not answered.
	err error
	follow.Head
	version string
	// node is one of members. These are nil if it does not list them; proxied means that grpc-proxy
	// lists its own.
	node    uint64
	members []uint64
	proxied bool
	// loop says how it leads back to the follower, conflict why it lacks the follower's history.
	loop, conflict string
	// continues means that the last survey has accepted the same socket.
	continues bool
}

// identify sets the channel's probe, by reads only.
func (ch *channel) identify(ctx context.Context, want follow.Identity, own *kv.RangeResponse) {
	if ch.err = ch.readStatus(ctx, want.Follower); ch.err != nil || ch.loop != "" {
		return // a read of keys would come back to this client
	}
	resp, err := try(ctx, ch, quickRead, unary[pb.RangeResponse]("KV/Range", headRequest(0)))
	if ch.Head, ch.err = headOf(resp), err; ch.err == nil {
		ch.err = ch.readMembers(ctx)
	}
	if ch.err == nil && ch.Cluster == want.Source {
		ch.err = ch.compareHistory(ctx, own)
	}
}

// readStatus finds loops. An ID alone shows none: clusters with equal settings have the same.
func (ch *channel) readStatus(ctx context.Context, follower kv.ClusterID) error {
	req := new(pb.StatusRequest)
	tag := protowire.AppendTag(nil, kv.SourceField, protowire.Fixed64Type)
	req.ProtoReflect().SetUnknown(protowire.AppendFixed64(tag, 0))
	st, err := try(ctx, ch, quickRead, unary[pb.StatusResponse]("Maintenance/Status", req))
	ch.version = st.GetVersion()
	field, follows := bytes.CutPrefix(st.ProtoReflect().GetUnknown(), tag)
	switch source, _ := protowire.ConsumeFixed64(field); {
	case !follows || follower == 0:
	case kv.ClusterID(st.GetHeader().GetClusterId()) == follower:
		ch.loop = "leads to the follower itself"
	case kv.ClusterID(source) == follower:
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

// compareHistory compares the endpoint with follow.Guard.Sample.
func (ch *channel) compareHistory(ctx context.Context, own *kv.RangeResponse) error {
	if ch.Revision < own.Revision {
		ch.conflict = fmt.Sprintf("is at revision %d, behind the follower", int64(ch.Revision))
		return nil
	}
	if len(own.KVs) == 0 {
		return nil
	}
	first := own.KVs[0]
	resp, err := try(ctx, ch, quickRead, unary[pb.RangeResponse]("KV/Range",
		&pb.RangeRequest{Key: first.Key, Revision: int64(own.Revision), KeysOnly: true}))
	switch {
	case errors.Is(err, kv.ErrCompacted):
	case err != nil:
		return err
	case len(resp.Kvs) == 0 || resp.Kvs[0].ModRevision != int64(first.ModRevision):
		ch.conflict = "has the source's cluster ID, but other keys"
	}
	return nil
}
