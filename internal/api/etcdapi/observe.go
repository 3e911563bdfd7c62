package etcdapi

import (
	"context"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/kv"
)

// Observe sends the leader and its value, and again whenever they change. It may leave
// out short-lived states, but not the last one.
func (s *electionServer) Observe(
	r *v3electionpb.LeaderRequest, stream grpc.ServerStreamingServer[v3electionpb.LeaderResponse],
) error {
	o := observer{api: s.api, prefix: queuePrefix(r.Name), stream: stream}
	for {
		if err := o.observeLeader(stream.Context()); err != nil {
			return recipeError(err)
		}
	}
}

// observer is one call of Observe.
type observer struct {
	api    *API
	prefix []byte
	stream grpc.ServerStreamingServer[v3electionpb.LeaderResponse]
}

// observeLeader waits for a leader and sends its value and later changes of it. It
// returns when the leader has resigned, or when the revision that it watches from was
// compacted.
func (o *observer) observeLeader(ctx context.Context) error {
	leader, at, held, err := o.api.leader(ctx, o.prefix)
	if err != nil {
		return err
	}
	if leader == nil {
		return o.awaitCandidate(ctx, at)
	}
	err = o.send(leader, at)
	if held.Release(); err != nil {
		return err
	}
	return o.api.watchUntil(ctx, kv.WatchRequest{Range: kv.PointRange(leader.Key), From: at + 1},
		func(resp kv.WatchResponse) (done bool, err error) {
			for i := range resp.Events {
				if resp.Events[i].Deleted {
					return true, nil
				}
				if err := o.send(&resp.Events[i].KV, resp.Revision); err != nil {
					return true, err
				}
			}
			return false, nil
		})
}

// awaitCandidate waits until an entry is added to the queue, which was empty at a
// revision.
func (o *observer) awaitCandidate(ctx context.Context, at kv.Revision) error {
	return o.api.watchUntil(ctx, kv.WatchRequest{
		Range: kv.PrefixRange(o.prefix), From: at + 1, NoDelete: true,
	}, func(kv.WatchResponse) (done bool, err error) { return true, nil })
}

func (o *observer) send(leader *kv.KeyValue, at kv.Revision) error {
	return o.stream.Send(&v3electionpb.LeaderResponse{
		Header: o.api.header(o.stream.Context(), at), Kv: keyValue(leader),
	})
}
