package node

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Tenant implements kv.Tenant. It also has the node's methods for following and for listing
// versions.
type Tenant struct {
	*store
	node *Node
	mode *tenantMode
	// lost changes only while the node is stopped.
	lost bool
}

var _ kv.Tenant = (*Tenant)(nil)

// Watch implements kv.Store.
func (t *Tenant) Watch(ctx context.Context) (kv.WatchStream, error) {
	return t.node.watch(ctx, t.store)
}

// Standing implements kv.Maintainer. It is the cluster's, but has no leader while the tenant can
// have none: no replica here knows one, and this node reaches no quorum of its nodes. An election
// or a transfer does not count, since Kubernetes lists all keys again if a watch is refused.
func (t *Tenant) Standing() kv.Standing {
	st := t.store.Standing()
	if t.Leader() == 0 && t.lacksQuorum() {
		st.Leader = 0
	}
	return st
}

func (t *Tenant) lacksQuorum() bool {
	s := t.shards.Map().Shard(t.tenant) // without one, calls fail with kv.ErrTenantNotFound
	return s != nil && !verdict.HasMajority(s.Nodes, t.node.isRunning)
}

// Status implements kv.Store. A node without a replica asks one that has it.
func (t *Tenant) Status(ctx context.Context) (kv.Status, error) {
	n, s := t.node, t.shards.Map().Shard(t.tenant)
	if s == nil {
		return kv.Status{}, kv.ErrTenantNotFound
	}
	st := kv.Status{
		Cluster: n.dir.Desc.Cluster, Node: n.self.ID, Name: n.cfg.Name, Version: n.cfg.Version,
		Nodes: n.nodeStatus(nil, nil), Revision: t.answered.Get(),
		Storage: kv.StorageStatus{QuotaBytes: s.Tenant.QuotaBytes},
	}
	for _, node := range append([]kv.NodeID{n.self.ID}, s.Nodes...) {
		if state, ok := t.stateOn(ctx, node); ok {
			state.Shard.Tenant = s.Tenant.Name
			st.Shards, st.Alarms = []kv.ShardStatus{state.Shard}, state.Alarms
			st.Revision, st.Ready = max(st.Revision, state.Shard.Revision), state.Shard.Leader != 0
			size := max(state.Bytes, 1) // 0 means unknown
			st.Storage.Bytes, st.Storage.InUseBytes = size, size
			break
		}
	}
	if !st.Ready {
		st.Waiting = "a leader of the tenant's shard"
	}
	addFindings(&st, slices.DeleteFunc(slices.Clone(n.Findings()), func(f kv.Finding) bool {
		return f.Shard != nil && *f.Shard != t.tenant
	}))
	st.Waiting = cmp.Or(verdict.WaitingForFault(st.Findings, st.Node), st.Waiting)
	st.Ready = st.Waiting == ""
	return st, ctx.Err()
}

// Statuses implements kv.Maintainer. Of other nodes it has only their replicas of the tenant.
func (t *Tenant) Statuses(ctx context.Context) (all []kv.StatusAnswer, _ error) {
	own, err := t.Status(ctx)
	if err != nil {
		return nil, err
	}
	query := binary.AppendUvarint(nil, uint64(t.tenant))
	for _, a := range t.node.AskAll(ctx, tenantsTopic, query) {
		st := own
		st.Node, st.Name, st.Shards = a.Node, a.Name, nil
		var states []kv.TenantState
		if json.Unmarshal(a.Data, &states) == nil && len(states) > 0 {
			st.Shards = []kv.ShardStatus{states[0].Shard}
		}
		all = append(all, kv.StatusAnswer{Node: a.Node, Status: st, Err: a.Err})
	}
	return all, nil
}

// stateOn asks a node about its replica. It returns false if that has none, or does not answer.
func (t *Tenant) stateOn(ctx context.Context, node kv.NodeID) (kv.TenantState, bool) {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.Timers.Beyond(statusTimeout))
	defer cancel()
	data, err := t.node.askTopic(ctx, node, &wire.StatusRequest{
		Topic: tenantsTopic, Query: binary.AppendUvarint(nil, uint64(t.tenant)),
	})
	var states []kv.TenantState
	if err != nil || json.Unmarshal(data, &states) != nil || len(states) == 0 {
		return kv.TenantState{}, false
	}
	return states[0], true
}

// Defragment implements kv.Maintainer.
func (t *Tenant) Defragment(ctx context.Context) error {
	s := t.shards.Map().Shard(t.tenant)
	if s == nil {
		return kv.ErrTenantNotFound
	}
	isMeasuring := func(node kv.NodeID) bool {
		state, _ := t.stateOn(ctx, node)
		return state.Measuring
	}
	if !poll(ctx, pollPause, func() bool { return !slices.ContainsFunc(s.Nodes, isMeasuring) }) {
		return fmt.Errorf("%w: compacted versions are still being deleted", kv.ErrTimeout)
	}
	return nil
}

// MoveLeader implements kv.Maintainer. It refuses, since the cluster balances the leaders.
func (t *Tenant) MoveLeader(context.Context, kv.NodeID) error {
	return kv.Because(kv.ErrPermissionDenied, "a tenant can't move leadership")
}
