package repair

import (
	"cmp"
	"os"
	"path/filepath"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// replicaName identifies a replica among all directories that a node has had.
type replicaName struct {
	cluster kv.ClusterID
	node    kv.NodeID
	shard   kv.ShardID
	id      kv.ReplicaID
}

// promises are what a replica has told its peers. In this order of fields they only grow.
type promises struct{ term, vote, lastTerm, lastIndex uint64 }

func (p promises) isBefore(q promises) bool {
	return cmp.Or(cmp.Compare(p.term, q.term), cmp.Compare(p.vote, q.vote),
		cmp.Compare(p.lastTerm, q.lastTerm), cmp.Compare(p.lastIndex, q.lastIndex)) < 0
}

// refuseOutdated refuses a directory that was set aside from dir, if it is known to lack what the
// node has promised. With a node that lags, it could form a majority that lacks committed writes.
func refuseOutdated(aside, dir string, copies map[kv.ShardID]Copy) error {
	refusal := func(why string) error {
		return kv.Invalid("nothing was changed: %s %s. Start the node without it, and it gets its "+
			"data from the others. If they have no majority, see %s", aside, why,
			datadir.OldCopiesPage)
	}
	if _, ok := datadir.Divergence(aside); ok {
		return refusal("has another history than the cluster")
	}
	own, isMarked, err := readPromises(aside)
	if err != nil {
		return err
	}
	if isMarked {
		return refusal("is an old copy, as the node has found when it last ran there")
	}
	for name, p := range own {
		if c := copies[name.shard]; c.Replica == name.id && p.lastIndex < c.Acknowledged {
			return refusal("is an old copy: it lacks entries that the node has acknowledged")
		}
	}
	for _, other := range directoriesOf(dir) {
		theirs, _, _ := readPromises(other) // one that is damaged or empty proves nothing
		for name, p := range own {
			if p.isBefore(theirs[name]) {
				return refusal("is an old copy of " + other)
			}
		}
	}
	return nil
}

// directoriesOf returns a data directory, and all that were set aside from it.
func directoriesOf(dir string) []string {
	all := []string{dir}
	for _, parent := range []string{filepath.Dir(dir), dir} {
		entries, _ := os.ReadDir(parent) // dir may be missing
		for _, entry := range entries {
			path := filepath.Join(parent, entry.Name())
			if form := asideForm().FindStringSubmatch(path); form != nil && form[1] == dir {
				all = append(all, path)
			}
		}
	}
	return all
}

// readPromises returns those of each replica in a stopped node's directory, and whether the node
// has marked that as an old copy.
func readPromises(dir string) (all map[replicaName]promises, isMarked bool, err error) {
	all = map[replicaName]promises{}
	err = datadir.ReadStopped(dir, func(d *datadir.Dir, e engine.Reader, logs datadir.Logs) error {
		isMarked = d.IsOldCopy()
		self, _, err := member.LoadIdentity(e)
		if err != nil {
			return err
		}
		for shard, g := range logs {
			id, err := replica.StoredID(e, shard, self.Node, self.ReplicaIncarnation())
			if err != nil {
				return err
			}
			if id == 0 {
				continue
			}
			last, err := replica.LastEntry(e, g, shard)
			if err != nil {
				return err
			}
			state := g.HardState()
			all[replicaName{self.Cluster, self.Node, shard, id}] = promises{
				state.GetTerm(), state.GetVote(), last.Term, last.Index,
			}
		}
		return nil
	})
	return all, isMarked, err
}
