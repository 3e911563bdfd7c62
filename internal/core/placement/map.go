package placement

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"sort"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Shard is a map's entry: a range of keys and the nodes that hold it. The first node is
// the preferred leader.
type Shard struct {
	ID    kv.ShardID
	Range kv.Range
	// Epoch grows with every change of the range. The system shard has no range; its
	// epoch is the version of the map.
	Epoch uint64
	Nodes []kv.NodeID
	// Split is set while a split is planned. Splits counts the finished ones.
	Split  *Split `json:",omitempty"`
	Splits uint64 `json:",omitempty"`
	// Parent is the shard from which this one was split off, 0 for none.
	Parent kv.ShardID `json:",omitempty"`
	// Grown is true if the shard was split off because its parent was large or busy.
	Grown bool `json:",omitempty"`
	// Merge is set while a merge into the shard before it is planned.
	Merge *Merge `json:",omitempty"`
	// Above is set for the system shard of a cluster that began with one data shard:
	// the last revision that the data shard assigned itself.
	Above kv.Revision `json:",omitempty"`
	// Merged is set for the system shard: all shards that were merged into others.
	// Shared is true if the oracle assigns revisions even if only one data shard is
	// left.
	Merged []Merged `json:",omitempty"`
	Shared bool     `json:",omitempty"`
	// Replicas is set for the system shard: how many replicas each shard should have. It is 0
	// until the map lists the nodes, and in maps that earlier versions wrote.
	Replicas int `json:",omitempty"`
	// Level is set for the system shard, by its leader: the lowest feature level of all members
	// when this map was made. It holds for a node until that tells its own. It is 0 in the first
	// map, and stays so until a leader of this release changes the map.
	Level wire.Level `json:"Kinds,omitempty"`
	// Format is set for the system shard: the least format of all data directories, or 0.
	Format int `json:",omitempty"`
	// LastTenant is set for the system shard: the highest ID that a tenant has had.
	LastTenant kv.ShardID `json:",omitempty"`
	// Catalog is set for the system shard: the last version that package tenancy has made.
	Catalog uint64 `json:",omitempty"`
	// Capacity is set for the system shard: the cost of a node's leaders at the last split for
	// saturation. It keeps the next planner from merging the parts while they are needed.
	Capacity int64 `json:",omitempty"`
	// Retired is set for the system shard.
	Retired Retired `json:",omitempty"`
	// Restored is set for the system shard of a cluster that has begun with a backup.
	Restored *Restored `json:",omitempty"`
	// Gap is set for the system shard, and for a tenant, by a recovery.
	Gap Gap `json:",omitzero"`
	// Tenant is set for the shard of a tenant.
	Tenant *Tenant `json:",omitempty"`
}

// Gap has the revisions whose writes a recovery may have lost: those above After, and below Until.
type Gap struct {
	After, Until kv.Revision
}

// Hides reports whether a client that resumes a watch at a revision may have seen a lost write.
// current is the store's revision, which is below the gap once it has copied another cluster.
func (g Gap) Hides(from, current kv.Revision) bool {
	return g.After+1 < from && from < g.Until && g.Until <= current
}

// Map says where every key lives. Shards are sorted by range and leave no gap; the
// system shard stands apart since it holds no user keys. A Map and the results of its
// methods are immutable.
type Map struct {
	System Shard
	Shards []Shard
	// Tenants have a key space each. They are in the order of their IDs.
	Tenants []Shard `json:",omitempty"`
	// Nodes are the current and former members of the cluster, in the order of their
	// IDs. It is nil until the first node joins or leaves: the members are then those
	// of the configuration.
	Nodes []Node `json:",omitempty"`
}

// Version grows with every change of the map, of its ranges or its nodes. A new cluster
// begins with 1.
func (m *Map) Version() uint64 { return m.System.Epoch }

// NewerThan reports whether m has a higher version than other.
func (m *Map) NewerThan(other *Map) bool { return m.Version() > other.Version() }

// Locate returns the shard that holds key.
func (m *Map) Locate(key []byte) *Shard { return &m.Shards[m.indexOf(key)] }

// indexOf returns the index in Shards of the shard that has a key.
func (m *Map) indexOf(key []byte) int {
	return sort.Search(len(m.Shards), func(i int) bool {
		return bytes.Compare(m.Shards[i].Range.Start, key) > 0
	}) - 1
}

// Oracle returns the shard whose leader assigns revisions: the system shard, or a
// single data shard, whose log orders all writes.
func (m *Map) Oracle() kv.ShardID {
	if len(m.Shards) == 1 && !m.System.Shared {
		return m.Shards[0].ID
	}
	return kv.SystemShard
}

// Overlapping returns the shards that hold keys of r, in key order.
func (m *Map) Overlapping(r kv.Range) []Shard {
	if r.Empty() {
		return nil
	}
	first := sort.Search(len(m.Shards), func(i int) bool {
		end := m.Shards[i].Range.End
		return end == nil || bytes.Compare(end, r.Start) > 0
	})
	last := first
	for last < len(m.Shards) && m.Shards[last].Range.Overlaps(r) {
		last++
	}
	return m.Shards[first:last]
}

// Shard returns the entry of id, nil if there is none. It searches all of Shards.
func (m *Map) Shard(id kv.ShardID) *Shard {
	if id == kv.SystemShard {
		return &m.System
	}
	if i, found := m.findTenant(id); found {
		return &m.Tenants[i]
	}
	for i := range m.Shards {
		if m.Shards[i].ID == id {
			return &m.Shards[i]
		}
	}
	return nil
}

// DataShards yields all shards with keys: Shards, then Tenants.
func (m *Map) DataShards(yield func(*Shard) bool) {
	for _, list := range [...][]Shard{m.Shards, m.Tenants} {
		for i := range list {
			if !yield(&list[i]) {
				return
			}
		}
	}
}

// DataShardCount returns the number of DataShards.
func (m *Map) DataShardCount() int { return len(m.Shards) + len(m.Tenants) }

// ByID returns all entries by their IDs.
func (m *Map) ByID() map[kv.ShardID]*Shard {
	all := make(map[kv.ShardID]*Shard, 1+m.DataShardCount())
	m.all(func(s *Shard) { all[s.ID] = s })
	return all
}

// Copies returns the number of data shards on each node that should have any replica.
func (m *Map) Copies() map[kv.NodeID]int {
	copies := map[kv.NodeID]int{}
	for _, node := range slices.Concat(m.System.Nodes, m.StandbysOf(&m.System)) {
		copies[node] = 0
	}
	for s := range m.DataShards {
		for _, node := range slices.Concat(s.Nodes, m.StandbysOf(s)) {
			copies[node]++
		}
	}
	return copies
}

// Validate checks invariant 1, and that all shards are on members.
func (m *Map) Validate() error {
	if len(m.Shards) == 0 {
		return fmt.Errorf("%w: the shard map holds no data shard", kv.ErrCorrupt)
	}
	var start []byte
	var before *Shard
	for i, s := range m.Shards {
		last := i == len(m.Shards)-1
		switch {
		case !bytes.Equal(s.Range.Start, start):
			return fmt.Errorf("%w: shard %v starts at %q, the one before ends at %q",
				kv.ErrCorrupt, s.ID, s.Range.Start, start)
		case s.Range.Empty():
			return fmt.Errorf("%w: shard %v has the empty range %v", kv.ErrCorrupt, s.ID, s.Range)
		case last != (s.Range.End == nil):
			return fmt.Errorf("%w: shard %v has the range %v, but only the last is without end",
				kv.ErrCorrupt, s.ID, s.Range)
		}
		if err := cmp.Or(s.validateSplit(), s.validateMerge(before)); err != nil {
			return err
		}
		start, before = s.Range.End, &m.Shards[i]
	}
	return cmp.Or(m.validateTenants(), m.validateNodes())
}

// Layout describes a new cluster.
type Layout struct {
	// Nodes are all nodes, in any order.
	Nodes []kv.NodeID
	// Shards is how many data shards to begin with, at least 1.
	Shards int
	// SplitAt are the keys between the shards, strictly ascending: one fewer than
	// Shards. Nil splits the key space at even points.
	SplitAt [][]byte
	// Replicas is how many nodes hold a shard at most.
	Replicas int
}

// ShardsMax bounds the shards of a cluster. Each change of the map goes to all nodes
// with all of them.
const ShardsMax = 10_000

// Build returns the map of a new cluster. The same layout gives the same map on every
// node. Leaders are spread evenly; a single data shard has the same leader node as the
// system shard, so that its revisions cost no round trip.
func (l Layout) Build() (Map, error) {
	splits, err := l.splits()
	if err != nil {
		return Map{}, err
	}
	nodes := slices.Clone(l.Nodes)
	slices.Sort(nodes)
	m := Map{System: Shard{ID: kv.SystemShard, Epoch: 1, Nodes: pick(nodes, 0, l.Replicas)}}
	var start []byte
	for i := range l.Shards {
		var end []byte
		if i < len(splits) {
			end = splits[i]
		}
		m.Shards = append(m.Shards, Shard{
			ID:    kv.ShardID(i + 1),
			Range: kv.Range{Start: start, End: end},
			Epoch: 1,
			Nodes: pick(nodes, i, l.Replicas),
		})
		start = end
	}
	return m, m.Validate()
}

func (l Layout) splits() ([][]byte, error) {
	switch {
	case len(l.Nodes) == 0:
		return nil, kv.Invalid("a cluster needs at least one node")
	case l.Replicas < 1:
		return nil, kv.Invalid("replicas: %d, need at least 1", l.Replicas)
	case l.Shards < 1 || l.Shards > ShardsMax:
		return nil, kv.Invalid("initial-shards: %d is outside 1 to %d", l.Shards, ShardsMax)
	case l.SplitAt == nil:
		return EvenSplits(l.Shards), nil
	case len(l.SplitAt) != l.Shards-1:
		return nil, kv.Invalid("split-at: %d keys part the key space into %d shards, "+
			"but initial-shards is %d", len(l.SplitAt), len(l.SplitAt)+1, l.Shards)
	}
	var before []byte
	for _, key := range l.SplitAt {
		if bytes.Compare(key, before) <= 0 {
			return nil, kv.Invalid("split-at: key %q does not come after %q", key, before)
		}
		before = key
	}
	return l.SplitAt, nil
}

// pick takes up to n nodes round robin, beginning at the first'th.
func pick(nodes []kv.NodeID, first, n int) []kv.NodeID {
	n = min(n, len(nodes))
	out := make([]kv.NodeID, n)
	for i := range out {
		out[i] = nodes[(first+i)%len(nodes)]
	}
	return out
}

// EvenSplits returns the n-1 two-byte keys that divide all byte strings into n even
// ranges.
func EvenSplits(n int) [][]byte {
	splits := make([][]byte, 0, n-1)
	for i := 1; i < n; i++ {
		at := i * 0x10000 / n
		splits = append(splits, []byte{byte(at >> 8), byte(at)})
	}
	return splits
}

// Encode returns m as nodes send it to each other.
func (m *Map) Encode() []byte {
	data, err := json.Marshal(m)
	if err != nil {
		panic(fmt.Sprintf("placement: a map always encodes: %v", err))
	}
	return data
}

// DecodeMap reads what Encode wrote and validates it.
func DecodeMap(data []byte) (Map, error) {
	var m Map
	if err := json.Unmarshal(data, &m); err != nil {
		return m, fmt.Errorf("%w: shard map: %v", kv.ErrCorrupt, err)
	}
	return m, m.Validate()
}
