package recovery

import (
	"bytes"
	"cmp"
	"hash/crc32"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Plan describes the cluster after a recovery.
type Plan struct {
	// Reports has the checksum of each survivor's report.
	Reports map[kv.NodeID]string `json:"reports"`
	// Lost are the names of the nodes that the plan removes.
	Lost []string      `json:"lost"`
	Map  placement.Map `json:"map"`
	// Shards has the system shard, and then the others in the order of their keys.
	Shards []Shard `json:"shards"`
	// Tenants are in the order of their IDs.
	Tenants []Shard `json:"tenants,omitempty"`
	// Splits, ordered right to left, cut up a source that is the newest for only part of
	// its range.
	Splits map[kv.ShardID][]placement.Split `json:"splits,omitempty"`
	// Revision is the one after which the default tenant continues.
	Revision kv.Revision `json:"revision"`
	// Warnings tell the operator of changes of tenants whose outcome is unknown.
	Warnings []string `json:"warnings,omitempty"`
}

// Shard is a shard after the recovery. Its replicas are the ones that stay.
type Shard struct {
	placement.Descriptor
	State State `json:"state"`
	// Source is the shard whose replicas have the data, and Last the end of their logs.
	Source kv.ShardID       `json:"source"`
	Last   raftlog.Position `json:"last"`
	// Revision is the one after which a tenant continues.
	Revision kv.Revision `json:"revision,omitempty"`
	// Follows means that the shard keeps its revision instead: see KeepsRevision.
	Follows bool `json:"follows,omitempty"`
}

// State says how much of a shard's data is left.
type State uint8

const (
	// Complete shards kept a quorum, and so all committed writes.
	Complete State = iota
	// Behind shards lack the writes that only lost nodes had, if there were any.
	Behind
	// Outdated shards are from before a split or a merge, and lack all writes since.
	Outdated
	// Empty shards have no replica left.
	Empty
)

const (
	// RevisionsSkipped is more than the cluster may have assigned while the survivors were behind.
	// Clients may have seen these revisions, so they are not used again.
	RevisionsSkipped = 1 << 32
	// idsSkipped is the corresponding gap in map versions, member epochs, replica and tenant IDs.
	idsSkipped = 1 << 20
)

// Skip returns the revision that follows a survivor's last one. That is floor, the
// kv.RevisionOfTime of now: it is above all that clients have seen, even if the survivor is a copy
// from before another recovery or a restore, and a later restore gets above it. Skip ignores a
// clock that is behind the store, or beyond the year 2096.
func Skip(last, floor kv.Revision) kv.Revision {
	if last < floor && floor <= kv.BumpMax/2 {
		return floor
	}
	return last + RevisionsSkipped
}

// KeepsRevision reports whether a replica skips no revisions. A standby's are its source's, so it
// goes on as after a restart. The default tenant's shard may have missed a promotion that the
// system shard has recorded; system is nil if no replica of that is at hand. Package follow deals
// with a promotion that was under way, and knows the recovery by Count.
func KeepsRevision(r, system *replica.Replayed) bool {
	return r.Follows && (r.Shard.IsTenant() || system != nil && system.Follows)
}

// Count returns how many recoveries a cluster has had, by the versions that its map has skipped.
func Count(m *placement.Map) uint64 { return m.Version() / idsSkipped }

// ErrNoSystemShard refuses a recovery that would lose all users and leases.
var ErrNoSystemShard = kv.Invalid("there is no replica of the system shard (shard 0), which has " +
	"the users and the leases: recover with a node that has one, or restore a backup")

// NewPlan returns the plan for the survivors' reports. lost has the names or IDs of all other
// members. floor is that of Skip. Its errors are kv.ErrInvalid.
func NewPlan(reports []*Report, lost []string, floor kv.Revision) (*Plan, error) {
	if len(reports) == 0 {
		return nil, ErrNoSystemShard
	}
	reports = slices.SortedFunc(slices.Values(reports), func(a, b *Report) int {
		return cmp.Compare(a.Identity.Node, b.Identity.Node)
	})
	m := NewestMap(reports)
	if err := cmp.Or(checkReports(reports, m), checkLost(reports, m, lost)); err != nil {
		return nil, err
	}
	p, err := plan(reports, m, floor)
	if err == nil {
		p.Map.AskForRaise(floor)
	}
	return p, err
}

// NewPlanAlone returns the plan in which one node survives, even if it has left its cluster.
func NewPlanAlone(r *Report, floor kv.Revision) (*Plan, error) {
	return plan([]*Report{r}, &r.Map, floor)
}

// ID identifies the plan.
func (p *Plan) ID() string { return sum(p) }

// All returns Shards and Tenants.
func (p *Plan) All() []Shard { return slices.Concat(p.Shards, p.Tenants) }

// planner builds a Plan.
type planner struct {
	Plan
	old     *placement.Map
	entries map[kv.ShardID]*placement.Shard
	// taken has the ranges of Shards, in order.
	taken []kv.Range
	// reported has the shards of which there is a replica.
	reported              map[kv.ShardID]bool
	lastShard, lastTenant kv.ShardID
	// logged has each Report.Logged.
	logged map[kv.NodeID]*placement.Map
	// epoch is the member epoch of all shards, firstReplica the ID of their first replicas.
	epoch        uint64
	firstReplica kv.ReplicaID
	// floor is that of Skip.
	floor  kv.Revision
	system *source
}

func plan(reports []*Report, old *placement.Map, floor kv.Revision) (*Plan, error) {
	sources := findSources(reports)
	system := sources[kv.SystemShard]
	if system == nil {
		return nil, ErrNoSystemShard
	}
	p := newPlanner(reports, old, floor)
	p.system = system
	p.add(system, kv.SystemShard, kv.Range{})
	for _, s := range rankSources(sources, old) {
		p.addNewestKeys(s)
	}
	for _, s := range old.Shards {
		p.addEmpty(&s, system.equal)
	}
	slices.SortFunc(p.Shards[1:], func(a, b Shard) int { return bytes.Compare(a.Start, b.Start) })
	p.buildMap()
	if !p.Shards[1].Follows || p.Map.Oracle() == kv.SystemShard { // it may have missed a promotion
		p.Shards[0].Follows = false
	}
	p.markGap(sources)
	p.addTenants(sources)
	return &p.Plan, p.Map.Validate()
}

// markGap records from which revision on the default tenant may have lost writes. Complete
// shards may be older copies, so the gap has at least the revisions that no survivor knows.
func (p *planner) markGap(sources map[kv.ShardID]*source) {
	if p.Shards[0].Follows {
		return
	}
	gap := placement.Gap{Until: p.Revision}
	for id, s := range sources {
		if !id.IsSystem() {
			gap.After = max(gap.After, s.Revision)
		}
	}
	for _, s := range p.Shards[1:] {
		switch source := sources[s.Source]; {
		case s.State == Complete:
		case s.State == Empty || source == nil:
			gap.After = 0
		default:
			gap.After = min(gap.After, source.Revision)
		}
	}
	p.Map.System.Gap = gap
}

func newPlanner(reports []*Report, old *placement.Map, floor kv.Revision) *planner {
	p := &planner{
		old: old, entries: old.ByID(), reported: map[kv.ShardID]bool{},
		lastShard: old.NewShardID() - 1, lastTenant: old.System.LastTenant,
		logged: map[kv.NodeID]*placement.Map{}, floor: floor,
	}
	var skips []kv.Revision
	p.Reports, p.Splits = map[kv.NodeID]string{}, map[kv.ShardID][]placement.Split{}
	for _, r := range reports {
		p.Reports[r.Identity.Node] = sum(r)
		p.Revision = max(p.Revision, Skip(r.Revision, floor))
		p.lastShard, p.lastTenant = max(p.lastShard, r.LastShard), max(p.lastTenant, r.LastTenant)
		p.logged[r.Identity.Node] = r.Logged
		for _, rep := range r.Replicas {
			p.reported[rep.Shard], skips = true, append(skips, Skip(rep.Revision, floor))
			p.epoch = max(p.epoch, rep.MemberEpoch+idsSkipped)
			p.firstReplica = max(p.firstReplica, rep.NextReplica+idsSkipped)
		}
	}
	// Make the epoch depend on the plan: if two nodes apply different plans, one of them
	// stops (CheckApplied).
	p.epoch += uint64(crc32.ChecksumIEEE(marshal([]any{p.Reports, p.Revision, skips}))) % idsSkipped
	return p
}

// addNewestKeys adds shards for the parts of s's range that no better source covers.
func (p *planner) addNewestKeys(s *source) {
	var splits []placement.Split
	split := func(at []byte) kv.ShardID {
		p.lastShard++
		splits = slices.Insert(splits, 0, placement.Split{At: at, Child: p.lastShard})
		return p.lastShard
	}
	for _, keys := range p.take(s.Range()) {
		id := s.Shard
		if !bytes.Equal(keys.Start, s.Start) {
			id = split(keys.Start)
		}
		if !bytes.Equal(keys.End, s.End) {
			split(keys.End)
		}
		if len(splits) > 0 {
			s.state, p.Splits[s.Shard] = Outdated, splits
		}
		p.add(s, id, keys)
	}
}

// addEmpty adds empty shards on the given nodes for the parts of entry's range that no
// source covers.
func (p *planner) addEmpty(entry *placement.Shard, on []replica.Stopped) {
	for _, keys := range p.take(entry.Range) {
		id := entry.ID
		if p.reported[id] || !bytes.Equal(keys.Start, entry.Range.Start) {
			p.lastShard++
			id = p.lastShard
		}
		p.add(emptySource(on), id, keys)
	}
}

// take claims and returns the unclaimed parts of a range, in order.
func (p *planner) take(keys kv.Range) (free []kv.Range) {
	for _, t := range p.taken {
		if !t.Overlaps(keys) {
			continue
		}
		if bytes.Compare(keys.Start, t.Start) < 0 {
			free = append(free, kv.Range{Start: keys.Start, End: t.Start})
		}
		if keys.Start = t.End; t.End == nil {
			keys.End = []byte{}
		}
	}
	if !keys.Empty() {
		free = append(free, keys)
	}
	for _, r := range free {
		i, _ := slices.BinarySearchFunc(p.taken, r, func(a, b kv.Range) int {
			return bytes.Compare(a.Start, b.Start)
		})
		p.taken = slices.Insert(p.taken, i, r)
	}
	return free
}

// add adds a shard with some keys of a source.
func (p *planner) add(s *source, id kv.ShardID, keys kv.Range) {
	shard := p.newGroup(s, id, keys)
	if s.state >= Outdated { // its range is not the one that the cluster gave it last
		shard.RangeEpoch = max(s.RangeEpoch, p.old.Locate(keys.Start).Epoch) + 1
	}
	shard.Shared = s.Shared || p.old.System.Shared
	p.Shards = append(p.Shards, shard)
}

// newGroup returns a shard whose voters are the replicas of a source.
func (p *planner) newGroup(s *source, id kv.ShardID, keys kv.Range) Shard {
	d := placement.Descriptor{
		Shard: id, Start: keys.Start, End: keys.End, RangeEpoch: s.RangeEpoch, Splits: s.Splits,
		MemberEpoch: p.epoch, NextReplica: p.firstReplica, Fence: s.Fence,
	}
	for _, on := range s.equal {
		d.Replicas = append(d.Replicas,
			placement.Replica{ID: d.NextReplica, Node: on.Node, Incarnation: on.Incarnation})
		d.NextReplica++
	}
	return Shard{
		Descriptor: d, State: s.state, Source: s.Shard, Last: s.Last,
		Follows: KeepsRevision(s.Replayed, p.system.Replayed),
	}
}
