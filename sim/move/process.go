package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// process is one life of a node, as one of its tenants sees it. It stands for package node.
type process struct {
	// Node is nil. It has the methods that no run calls.
	follow.Node
	w       *world
	cluster *cluster
	node    *sim.Node
	store   *follow.Store
	*life
	tenant kv.ShardID
	// routed is worker.Request.Routed.
	routed uint64
	// heard is the mode of the cluster's tenant, and loops counts the runs of its store.
	heard worker.TenantMode
	loops int
	// streams counts those of Watch that are open.
	streams int
	// copies is follow.Config.Copies.
	copies chan struct{}
}

// life is what the tenants of a process share.
type life struct {
	dead, paused bool
	// tenants is nil unless they follow with the cluster.
	tenants *tenantsHost
	// replies has a place for each request's reply, from ID 1 on.
	replies []*worker.Reply
}

const requestTimeout = 2 * time.Second

func (p *process) String() string { return fmt.Sprintf("%s%d", p.cluster.name, uint64(p.node.ID)) }

// front returns what the process's clients see.
func (p *process) front() kv.Tenant {
	if p.cluster.etcd != nil {
		return etcdMember{p}
	}
	return p.store
}

// state returns the state of following that the process acts on.
func (p *process) state() kv.FollowState {
	var st kv.Status
	p.store.CompleteStatus(&st)
	return cmp.Or(orZero(st.Follow).State, kv.Primary)
}

// maintain truncates the log, so that replicas which lag need snapshots.
func (p *process) maintain() {
	for p.w.await(forever, p.node.Serves) {
		p.node.Flush()
		p.w.sleep(p.w.upTo(2 * time.Second))
	}
}

func (p *process) do(req worker.Request) *worker.Reply {
	p.w.await(forever, p.node.Serves)
	r := new(worker.Reply)
	p.replies = append(p.replies, r)
	req.ID, req.Deadline = uint64(len(p.replies)), p.node.Now()+wire.Instant(requestTimeout)
	if req.Map == nil {
		req.Tenant, req.Routed = p.tenant, p.routed
	}
	p.node.Submit(req)
	if !p.w.await(recoveryMax, func() bool { return r.ID != 0 }) {
		p.w.failf("%v does not answer %+v", p, req)
	}
	return r
}

func orZero[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}

func (p *process) Mode() (wire.Mode, uint64) {
	if p.tenant.IsTenant() {
		return p.heard.Mode, p.heard.Epoch
	}
	return p.node.System().Mode, p.node.System().ModeEpoch
}

func (p *process) Standing() kv.Standing {
	return kv.Standing{Cluster: p.cluster.id, Node: p.node.ID, Leader: p.node.System().Leader}
}

func (p *process) Follow(_ context.Context, req wire.Follow) (wire.Followed, error) {
	r := p.do(worker.Request{Follow: &req})
	if f := r.Followed; f != nil && p.tenant.IsTenant() {
		p.hear(worker.TenantMode{Mode: f.Mode, Epoch: f.Epoch, Leader: p.heard.Leader})
	}
	if r.Followed != nil && p.cluster.followed != nil {
		p.cluster.followed(&req, r.Followed)
	}
	return orZero(r.Followed), r.Err
}

func (p *process) Range(_ context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	r := p.do(worker.Request{Range: &req})
	return orZero(r.Range), r.Err
}

func (p *process) Txn(_ context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	r := p.do(worker.Request{Txn: &req})
	return orZero(r.Txn), r.Err
}

func (p *process) Compact(_ context.Context, rev kv.Revision) (kv.Revision, error) {
	r := p.do(worker.Request{Compact: &wire.Compact{Revision: rev}})
	return orZero(r.Compacted).Current, r.Err
}

func (p *process) Alarms(context.Context) ([]kv.Alarm, error) { return nil, nil }

func (p *process) Record(_ context.Context, name kv.RecordName, _ uint64) (kv.Record, error) {
	if p.tenants != nil && name == kv.RecordAuth { // they need authentication
		return kv.Record{Version: 1, Data: []byte(`{"enabled":true}`)}, nil
	}
	return kv.Record{}, nil
}

func (p *process) AppendRecord(context.Context, kv.RecordName, uint64, []byte) (uint64, error) {
	return 0, errors.ErrUnsupported
}

func (p *process) ReplaceRecord(context.Context, kv.RecordName, uint64, []byte) (uint64, error) {
	return 0, nil
}

func (p *process) lease(req wire.Lease) (kv.Lease, error) {
	r := p.do(worker.Request{Lease: &req})
	return orZero(r.Lease).Lease, r.Err
}

func (p *process) MirrorLease(_ context.Context, req wire.Lease) error {
	_, err := p.lease(req)
	return err
}

func (p *process) LeaseGrant(_ context.Context, req kv.LeaseGrantRequest) (kv.Lease, error) {
	id := kv.LeaseID(p.w.rng.Uint64() | 1)
	return p.lease(wire.Lease{Op: wire.LeaseGrant, ID: id, TTL: req.TTL})
}

func (p *process) LeaseRevoke(_ context.Context, id kv.LeaseID) (kv.Revision, error) {
	lease, err := p.lease(wire.Lease{Op: wire.LeaseRevoke, ID: id})
	return lease.Revision, err
}

func (p *process) LeaseKeepAlive(_ context.Context, id kv.LeaseID) (kv.Lease, error) {
	return p.lease(wire.Lease{Op: wire.LeaseKeepAlive, ID: id})
}

func (p *process) LeaseTimeToLive(_ context.Context, id kv.LeaseID, keys bool) (kv.Lease, error) {
	r := p.do(worker.Request{Lease: &wire.Lease{Op: wire.LeaseTimeToLive, ID: id}, LeaseKeys: keys})
	return orZero(r.Lease).Lease, r.Err
}

func (p *process) Leases(context.Context) (kv.LeaseList, error) {
	r := p.do(worker.Request{Lease: &wire.Lease{Op: wire.LeaseList}})
	list := orZero(r.Lease)
	return kv.LeaseList{IDs: slices.Clone(list.IDs), Revision: list.Lease.Revision}, r.Err
}
