package placement

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Safety says which nodes a cluster depends on. Whoever tells an operator that a node may be
// switched off asks it: drain, remove, promote, readiness, and the failures that status reports.
type Safety struct {
	m       *Map
	reports *Reports
	shards  []shardSafety
}

// shardSafety is what the reports prove of one shard.
type shardSafety struct {
	*Shard
	// holders are the nodes with a replica that votes or is about to, voters those that do, and
	// sound the voters that work and have the data. All are empty without a leader.
	holders, voters, sound []kv.NodeID
	// doubt is why the shard may depend on other nodes than these, "" if it does not.
	doubt string
}

// Assess compares a map with what the nodes report. Either may be old: what they do not prove
// together counts as unsafe.
func Assess(m *Map, r *Reports) *Safety {
	own := map[kv.ShardID]map[kv.NodeID]*kv.ShardStatus{}
	m.all(func(s *Shard) { own[s.ID] = map[kv.NodeID]*kv.ShardStatus{} })
	for node, st := range r.answered {
		for i := range st.Shards {
			if replicas := own[st.Shards[i].ID]; replicas != nil {
				replicas[node] = &st.Shards[i]
			}
		}
	}
	f, open := &Safety{m: m, reports: r}, m.OpenMerges()
	m.all(func(s *Shard) { f.shards = append(f.shards, f.assess(s, own[s.ID], open[s.ID] != 0)) })
	return f
}

// assess assesses a shard. own has what its replicas report of themselves.
func (f *Safety) assess(shard *Shard, own map[kv.NodeID]*kv.ShardStatus, taking bool) shardSafety {
	s, r, led := shardSafety{Shard: shard}, f.reports, f.reports.leaders[shard.ID]
	if led == nil || isDeposed(led, own) {
		s.doubt = "has no leader that answers"
		return s
	}
	for _, rep := range led.Replicas {
		if s.holders = append(s.holders, rep.Node); rep.Learner {
			continue
		}
		s.voters = append(s.voters, rep.Node)
		st := own[rep.Node]
		lacksData := st == nil || st.Joining || taking && !bytes.Equal(st.End, led.End)
		if !rep.Silent && r.works(rep.Node, s.ID) && (r.answered[rep.Node] == nil || !lacksData) {
			s.sound = append(s.sound, rep.Node)
		}
	}
	switch leader := r.answered[led.Leader]; {
	case s.spare() < 0:
		s.doubt = "has no majority that is up to date"
	case taking: // a replica may need the log of the merged shard, whose nodes nobody lists
		s.doubt = "is finishing a merge"
	case !bytes.Equal(led.End, s.Range.End): // the map lacks a shard, or an open merge
		s.doubt = "is being split or merged"
	case led.Changing: // after a crash, an election would need the former voters
		s.doubt = "is changing its voters"
	case leader != nil && leader.MapVersion != 0 && leader.MapVersion < f.m.Version():
		s.doubt = "follows an old shard map"
	}
	return s
}

// isDeposed reports whether one of a leader's replicas knows of a later term.
func isDeposed(led *kv.ShardStatus, own map[kv.NodeID]*kv.ShardStatus) bool {
	return slices.ContainsFunc(led.Replicas, func(rep kv.ReplicaStatus) bool {
		return own[rep.Node] != nil && own[rep.Node].Term > led.Term
	})
}

// spare returns how many more sound voters the shard has than a majority.
func (s *shardSafety) spare() int { return len(s.sound) - (len(s.voters)/2 + 1) }

// Survives returns how many more nodes may fail, whichever they are, while all shards keep a
// majority. It is 0 too if one has none.
func (f *Safety) Survives() int {
	least := math.MaxInt
	for i := range f.shards {
		s := f.shards[i]
		s.sound = f.reports.found.Linked(s.sound) // the relay may be the one that fails
		least = min(least, s.spare())
	}
	return max(least, 0)
}

// MayGo returns nil if no shard depends on a node, so that it may be switched off for good.
// Otherwise it returns kv.ErrUnfinished with the reason.
func (f *Safety) MayGo(node kv.NodeID) error {
	return f.require("it still has", func(s *shardSafety) bool {
		return slices.Contains(s.holders, node) || slices.Contains(s.Nodes, node)
	})
}

// Votes returns nil if a node is a sound voter of all shards that the map gives it, so that
// another one may fail. Otherwise it returns kv.ErrUnfinished with the reason.
func (f *Safety) Votes(node kv.NodeID) error {
	return f.require("it does not vote yet in", func(s *shardSafety) bool {
		return slices.Contains(s.Nodes, node) && !slices.Contains(s.sound, node)
	})
}

// AllVote reports whether Votes holds for all voting members, and all have the system shard.
func (f *Safety) AllVote() bool {
	lacksVote := func(id kv.NodeID) bool { return f.Votes(id) != nil }
	return !f.m.IsNarrow() && !slices.ContainsFunc(f.m.System.Nodes, lacksVote)
}

// HasDrained is MayGo for a node that is drained. It returns kv.ErrInvalid if that was undone.
func (f *Safety) HasDrained(node kv.NodeID) error {
	if f.m.Node(node).State == NodeMember {
		return kv.Invalid("the drain of %s is called off: somebody has undone it", f.m.NameOf(node))
	}
	return f.MayGo(node)
}

// require returns kv.ErrUnfinished if a shard fails a test, or is in doubt.
func (f *Safety) require(failure string, fails func(*shardSafety) bool) error {
	if failed := f.shardsThat(fails); len(failed) > 0 {
		return kv.Because(kv.ErrUnfinished, "%s %s", failure, f.m.nameShards(failed...))
	}
	for i := range f.shards {
		if s := &f.shards[i]; s.doubt != "" {
			return kv.Because(kv.ErrUnfinished, "%s %s%s", f.m.nameShards(s.ID), s.doubt,
				f.absent(s))
		}
	}
	return nil
}

func (f *Safety) absent(s *shardSafety) string {
	if down := f.reports.downOf(s.Nodes); len(down) > 0 {
		return fmt.Sprintf(", and waits for %s", f.m.namesOf(down))
	}
	return ""
}

func (f *Safety) shardsThat(are func(*shardSafety) bool) (ids []kv.ShardID) {
	for i := range f.shards {
		if are(&f.shards[i]) {
			ids = append(ids, f.shards[i].ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// HasLeft is MayGo for a leaving node that is to be dropped from the map. If it runs, it must also
// have deleted its replicas, and know that it leaves: afterwards nobody answers it.
func (f *Safety) HasLeft(node kv.NodeID) error {
	st := f.reports.answered[node]
	if err := f.MayGo(node); err != nil || st == nil {
		return err
	}
	knows := slices.ContainsFunc(st.Nodes, func(n kv.NodeStatus) bool {
		return n.ID == node && n.Leaving
	})
	if !knows || len(st.Shards) > 0 {
		return kv.Because(kv.ErrUnfinished, "it is deleting its replicas")
	}
	return nil
}

// Left returns the leaving nodes for which HasLeft holds.
func (f *Safety) Left() (left []kv.NodeID) {
	for _, n := range f.m.Nodes {
		if n.State == NodeLeaving && f.HasLeft(n.ID) == nil {
			left = append(left, n.ID)
		}
	}
	return left
}

// Lacking returns the shards that may still miss the replica of a node that has lost its directory:
// they count on its vote, or have too few voters. It leaves out those with a node that nobody
// reaches, which may lack one for ever. ok is false if it is too early to tell which these are.
func (f *Safety) Lacking(node kv.NodeID) (shards []kv.ShardID, ok bool) {
	return f.shardsThat(func(s *shardSafety) bool {
		return !slices.Contains(s.sound, node) && len(f.reports.downOf(s.Nodes)) == 0 &&
			(slices.Contains(s.voters, node) || len(s.voters) < len(s.Nodes))
	}), f.reports.leaders[kv.SystemShard] != nil
}
