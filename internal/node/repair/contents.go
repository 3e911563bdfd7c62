package repair

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Contents describes the data directory of a stopped node.
type Contents struct {
	Name    string
	Cluster kv.ClusterID
	// Shards are the node's replicas of shards. Missing are the cluster's other shards.
	Shards  []ShardCopy
	Missing []placement.Shard
	// Nodes are the current and former members, none if they have never changed.
	Nodes []placement.Node
	// Warnings are those of the plan.
	Warnings []string
	id       member.Identity
}

// ShardCopy is a stopped node's replica of a shard. Of two replicas, the one with the higher
// term is newer, and at equal terms the one with the higher index.
type ShardCopy struct {
	ID    kv.ShardID
	Range kv.Range
	// Tenant is the name of the shard's tenant, if it has one and the node knows it.
	Tenant string
	// Term and Index are from the last entry in the log. Revision is that of the last write,
	// applied or not.
	Term, Index uint64
	Revision    kv.Revision
	// Incomplete is true if the replica was a learner's or was being filled, so it may lack any
	// part of the data.
	Incomplete bool
	// Removed is true if the shard has removed the replica, which lacks all writes since.
	Removed bool
}

// ReadContents describes the directory of a stopped node. It changes nothing. It refuses
// a directory that Recover would refuse.
func ReadContents(dir string) (found Contents, err error) {
	err = datadir.ReadStopped(dir, func(d *datadir.Dir, e engine.Reader, logs datadir.Logs) error {
		if found, _, err = planAlone(&d.Desc, e, logs, floorNow(d)); err != nil {
			return err
		}
		m, err := NewestMap(e)
		found.Nodes = m.Nodes
		return err
	})
	return found, err
}

// planAlone returns the plan in which only this node survives, and what it keeps.
func planAlone(
	d *datadir.Description, e engine.Reader, logs datadir.Logs, floor kv.Revision,
) (Contents, *recovery.Plan, error) {
	if d.Restored != nil && d.Restored.ReadOnly {
		return Contents{}, nil, kv.Invalid("the directory was restored with --read-only, and a " +
			"recovery would make it take writes; restore the backup again")
	}
	r, err := report(d, e, logs)
	if err != nil {
		return Contents{}, nil, err
	}
	plan, err := recovery.NewPlanAlone(r, floor)
	if err != nil {
		return Contents{}, nil, err
	}
	found := Contents{Name: d.Name, Cluster: d.Cluster, Warnings: plan.Warnings, id: r.Identity}
	for _, rep := range r.Replicas {
		if plan.Map.HasRemoved(rep.Shard) {
			continue
		}
		own, listed := rep.Replica(rep.ID)
		found.Shards = append(found.Shards, ShardCopy{
			ID: rep.Shard, Range: rep.Range(), Term: rep.Last.Term, Index: rep.Last.Index,
			Revision: rep.Revision, Incomplete: own.Learner, Removed: !listed,
			Tenant: plan.Map.TenantName(rep.Shard),
		})
	}
	for _, s := range plan.All() {
		if s.State == recovery.Empty {
			found.Missing = append(found.Missing, *plan.Map.Shard(s.Shard))
		}
	}
	return found, plan, nil
}

// decidedIdentity returns the identity of a node that has been part of a cluster.
func decidedIdentity(e engine.Reader) (member.Identity, error) {
	id, ok, err := member.LoadIdentity(e)
	if err == nil && (!ok || id.Role == wire.RoleUndecided) {
		err = ErrNoData
	}
	return id, err
}

// fullContents adds the descriptor of each of Shards to Contents.
type fullContents struct {
	Contents
	described map[kv.ShardID]*placement.Descriptor
}

// readCopies reads the contents of a directory, except for the map and what is missing.
func readCopies(
	desc *datadir.Description, e engine.Reader, logs datadir.Logs,
) (fullContents, error) {
	r := fullContents{Contents: Contents{Name: desc.Name, Cluster: desc.Cluster}}
	id, err := decidedIdentity(e)
	if err != nil {
		return r, err
	}
	r.id, r.described = id, map[kv.ShardID]*placement.Descriptor{}
	described, err := placement.DescribedShards(e)
	if err != nil {
		return r, err
	}
	for _, shard := range described {
		s, d, err := readShardCopy(e, logs[shard], shard, &id)
		if err != nil {
			return r, err
		}
		if d == nil {
			continue
		}
		given, err := replica.IsGiven(e, d)
		if err != nil {
			return r, err
		}
		if !given {
			r.Shards, r.described[shard] = append(r.Shards, s), d
		}
	}
	return r, nil
}

// nodeNames returns the names of the cluster's nodes: those in the map, or else those with
// which it was created (Cluster.shape).
func nodeNames(d *datadir.Description, m *placement.Map) map[kv.NodeID]string {
	names := map[kv.NodeID]string{}
	for _, n := range m.Nodes {
		if n.State != placement.NodeGone {
			names[n.ID] = n.Name
		}
	}
	if len(m.Nodes) == 0 {
		for i, name := range d.Founders() {
			names[kv.NodeID(i+1)] = name
		}
	}
	return names
}

// NewestMap returns the newest shard map in a directory. A node without the system
// shard has one only if nodes have joined or left; otherwise the map is empty.
func NewestMap(e engine.Reader) (placement.Map, error) {
	stored, err := placement.LoadMap(e)
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		return stored, err
	}
	kept, err := lifecycle.KeptMap(e)
	switch {
	case err != nil:
		return stored, err
	case kept != nil && kept.NewerThan(&stored):
		return *kept, nil
	}
	return stored, nil
}

// ErrNoData refuses to recover a node that has never been part of a cluster.
var ErrNoData = kv.Invalid("data: the node has no data yet, so it counts as lost")

// readShardCopy returns the replica of a shard and its descriptor with the committed members,
// which is nil if there is none.
func readShardCopy(
	e engine.Reader, g *raftlog.Group, shard kv.ShardID, id *member.Identity,
) (s ShardCopy, desc *placement.Descriptor, err error) {
	d, last, err := replica.Stored(e, shard)
	if errors.Is(err, replica.ErrNoState) {
		return s, nil, nil
	}
	if err != nil || last == 0 { // it has a vote, but no data yet
		return s, nil, err
	}
	own, err := replica.Recoverable(e, &d, id.Node)
	if err != nil || own.ID == 0 || own.Incarnation != id.ReplicaIncarnation() {
		return s, nil, err
	}
	end, err := replica.LastEntry(e, g, shard)
	if s.Term, s.Index = end.Term, end.Index; err == nil && g != nil {
		d, err = withCommittedMembers(e, g, d)
	}
	if err == nil && g != nil {
		last, err = replica.LastRevision(e, g, shard)
	}
	current, listed := d.Replica(own.ID)
	if listed {
		own = current
	}
	s.ID, s.Range, s.Revision = shard, d.Range(), last
	s.Incomplete, s.Removed = own.Learner, !listed
	return s, &d, err
}

// entriesReadMax bounds the bytes of log entries that withCommittedMembers reads at once.
const entriesReadMax = 1 << 20

// withCommittedMembers returns a stored descriptor with the members of the last committed change in
// the shard's log. The engine of a node that was killed lacks all changes since its last flush.
// Splits and merges are flushed at once.
func withCommittedMembers(
	e engine.Reader, g *raftlog.Group, d placement.Descriptor,
) (placement.Descriptor, error) {
	value, err := e.Get(keyspace.MetaKey(nil, d.Shard, keyspace.KindApplied))
	if err != nil {
		return d, err
	}
	applied, err := keyspace.ParseApplied(value)
	if err != nil {
		return d, err
	}
	last, _ := g.LastIndex()
	last = min(last, g.HardState().GetCommit())
	for next := applied.Index + 1; next <= last; {
		entries, err := g.Entries(next, last+1, entriesReadMax)
		if err != nil {
			return d, fmt.Errorf("log of shard %v, at index %d: %w", d.Shard, next, err)
		}
		for _, entry := range entries {
			next++
			if entry.GetType() != raftpb.EntryConfChange {
				continue
			}
			changed, err := descriptorIn(entry)
			if err != nil {
				return d, fmt.Errorf("log of shard %v, at index %d: %w", d.Shard, next-1, err)
			}
			if changed.MemberEpoch > d.MemberEpoch { // not so after a recovery
				d.MemberEpoch, d.Replicas = changed.MemberEpoch, changed.Replicas
				d.Nodes = changed.Nodes
			}
		}
	}
	return d, nil
}

// descriptorIn returns the descriptor that a change of members proposes.
func descriptorIn(entry *raftpb.Entry) (placement.Descriptor, error) {
	var change raftpb.ConfChange
	if err := proto.Unmarshal(entry.GetData(), &change); err != nil {
		return placement.Descriptor{}, errors.Join(kv.ErrCorrupt, err)
	}
	return placement.DecodeDescriptor(change.GetContext())
}

// floorNow returns the floor of recovery.Skip.
func floorNow(d *datadir.Dir) kv.Revision { return kv.RevisionOfTime(sched.Now(d.Clock)) }
