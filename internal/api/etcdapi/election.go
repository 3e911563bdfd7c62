package etcdapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
)

// electionServer is etcd's Election service. An election is a queue, and the first
// entry in it is the leader. The value of its key is what the leader proclaims.
type electionServer struct {
	v3electionpb.UnimplementedElectionServer
	api *API
}

// Error texts of etcd.
var (
	errNoLeaderKey       = errors.New(`"leader" field must be provided`)
	errElectionNotLeader = errors.New("election: not leader")
	errElectionNoLeader  = errors.New("election: no leader")
)

// Campaign waits until the client is the leader. It stays leader while its lease lives.
func (s *electionServer) Campaign(
	ctx context.Context, r *v3electionpb.CampaignRequest,
) (*v3electionpb.CampaignResponse, error) {
	ctx, release := s.api.cancelOnDrain(ctx)
	defer release()
	p, at, err := s.api.campaign(ctx, queuePrefix(r.Name), r)
	if err != nil {
		return nil, recipeError(err)
	}
	return &v3electionpb.CampaignResponse{
		Header: s.api.header(ctx, at),
		Leader: &v3electionpb.LeaderKey{
			Name: r.Name, Key: p.key, Rev: int64(p.created), Lease: int64(p.lease),
		},
	}, nil
}

// campaign adds an entry to the queue and waits until it is the first. If that fails or
// the client stops waiting, it removes the entry, unless an earlier call may have won with it.
func (a *API) campaign(
	ctx context.Context, prefix []byte, r *v3electionpb.CampaignRequest,
) (p queueEntry, at kv.Revision, err error) {
	lease, err := a.leaseOrNew(ctx, r.Lease)
	if err != nil {
		return p, 0, err
	}
	p, found, at, err := a.enqueue(ctx, prefix, lease, r.Value)
	if err != nil {
		return p, 0, err
	}
	if found != nil && !bytes.Equal(found.Value, r.Value) {
		_, err = a.proclaim(ctx, p, r.Value)
	}
	waited := false
	if err == nil {
		waited, err = a.waitTurn(ctx, prefix, p)
	}
	if err != nil && (found == nil || waited) {
		// If this fails, too, the entry ends with its lease.
		_, _ = a.dequeue(ctx, p)
	}
	return p, at, err
}

// proclaim sets the value of an entry, if it is still in the queue.
func (a *API) proclaim(ctx context.Context, p queueEntry, value []byte) (kv.Revision, error) {
	resp, err := a.ifQueued(ctx, p,
		kv.Op{Put: &kv.PutRequest{Key: p.key, Value: value, Lease: p.lease}})
	if err == nil && !resp.Succeeded {
		err = errElectionNotLeader
	}
	return resp.Revision, err
}

// Proclaim changes the leader's value without another election.
func (s *electionServer) Proclaim(
	ctx context.Context, r *v3electionpb.ProclaimRequest,
) (*v3electionpb.ProclaimResponse, error) {
	if r.Leader == nil {
		return nil, recipeError(errNoLeaderKey)
	}
	p := entryOf(r.Leader)
	lease, err := s.api.leaseOrNew(ctx, r.Leader.Lease)
	if err != nil {
		return nil, recipeError(err)
	}
	p.lease = lease
	at, err := s.api.proclaim(ctx, p, r.Value)
	if err != nil {
		return nil, recipeError(err)
	}
	return &v3electionpb.ProclaimResponse{Header: s.api.header(ctx, at)}, nil
}

func entryOf(leader *v3electionpb.LeaderKey) queueEntry {
	return queueEntry{
		key: leader.Key, lease: kv.LeaseID(leader.Lease), created: kv.Revision(leader.Rev),
	}
}

// Resign ends the client's leadership, if it is still the leader.
func (s *electionServer) Resign(
	ctx context.Context, r *v3electionpb.ResignRequest,
) (*v3electionpb.ResignResponse, error) {
	if r.Leader == nil {
		return nil, recipeError(errNoLeaderKey)
	}
	resp, err := s.api.dequeue(ctx, entryOf(r.Leader))
	if err != nil {
		return nil, recipeError(err)
	}
	return &v3electionpb.ResignResponse{Header: s.api.header(ctx, resp.Revision)}, nil
}

// Leader returns the leader.
func (s *electionServer) Leader(
	ctx context.Context, r *v3electionpb.LeaderRequest,
) (*v3electionpb.LeaderResponse, error) {
	leader, at, held, err := s.api.leader(ctx, queuePrefix(r.Name))
	held.ReleaseAfter(ctx)
	if err == nil && leader == nil {
		err = errElectionNoLeader
	}
	if err != nil {
		return nil, recipeError(err)
	}
	return &v3electionpb.LeaderResponse{Header: s.api.header(ctx, at), Kv: keyValue(leader)}, nil
}

// leader returns the first entry of a queue, nil if it is empty, and the revision of the read. The
// caller releases the hold, which may be nil, when it has sent the entry.
func (a *API) leader(
	ctx context.Context, prefix []byte,
) (first *kv.KeyValue, at kv.Revision, held *admission.Hold, err error) {
	read := func(try context.Context, req *kv.RangeRequest) (kv.Revision, error) {
		resp, err := a.readAll(try, req)
		if err != nil || len(resp.KVs) == 0 {
			return resp.Revision, err
		}
		first = new(slices.MinFunc(resp.KVs, func(x, y kv.KeyValue) int {
			return cmp.Compare(x.CreateRevision, y.CreateRevision)
		}))
		// The memory of the read ends with this try, and the other entries must not stay.
		first.Key, first.Value = bytes.Clone(first.Key), bytes.Clone(first.Value)
		held = a.limiters.ledger.Open(ctx, admission.Answers)
		held.Set(2 * int64(len(first.Key)+len(first.Value)))
		return resp.Revision, nil
	}
	at, err = untilAdmitted(ctx, a, read, &kv.RangeRequest{Range: kv.PrefixRange(prefix)})
	return first, at, held, err
}
