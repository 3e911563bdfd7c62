package sim

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// savedHistories keeps the commits that replicas sweep.
type savedHistories struct {
	// byShard has the commits of each shard.
	byShard map[kv.ShardID]*savedHistory
	// children are shards that may have been split off.
	children []kv.ShardID
	// leases is the last lease ID. regarded is the system shard's last applied index
	// that regard has seen, reign the last term of its leaders.
	leases          kv.LeaseID
	regarded, reign uint64
	// loading tells that this leader was still loading the leases after its last pass.
	loading bool
	// applied is the highest revision of a tenant's replicas.
	applied kv.Revision
	// statuses counts how often a node was asked for its own.
	statuses int
}

// savedHistory has a shard's commits up to and including a revision, so that the
// history is complete although replicas sweep theirs.
type savedHistory struct {
	upTo    kv.Revision
	commits []Commit
	// unclosed are commits that were seen below a floor before they were closed. A single pass
	// may close and sweep them.
	unclosed []Commit
}

// saveBeforeGC is called before a thread's pass, in which its replicas may sweep
// compacted versions. It saves the commits that were closed since the last call. All
// replicas of a shard close the same commits; if one had others, an operation would
// find its commit missing.
func (c *observer) saveBeforeGC(t *thread) {
	if c.cfg.Recover {
		return // a recovery loses commits, so its check has only the versions that are left
	}
	if c.cfg.Faults.Merge > 0 {
		c.saveGiven(t)
	}
	for i := range c.cfg.Shape.Shards {
		c.root.saveHistory(t, kv.ShardID(i+1))
	}
	for _, shard := range c.root.saved.children {
		c.root.saveHistory(t, shard)
	}
}

func (c *tenant) saveHistory(t *thread, shard kv.ShardID) {
	r := t.worker.Replica(shard)
	if r == nil || r.Compacted() == 0 {
		return
	}
	h := c.savedHistoryOf(shard)
	keys := r.Descriptor().Range() // a child may have swept the keys that it got
	var err error
	if r.Closed() > h.upTo {
		err = h.take(t.node.engine, shard, keys, r.Closed())
	}
	if err == nil && r.Compacted() > h.upTo {
		err = h.takeUnclosed(t.node.engine, shard, keys, r.Compacted())
	}
	if err != nil {
		c.failf("%v %v: history after %v: %v", t.node.id, shard, h.upTo, err)
	}
}

// saveApplied saves a tenant's commits after each pass, since it may be removed at any time.
func (c *tenant) saveApplied(t *thread) {
	r := t.worker.Replica(c.id)
	if !c.id.IsTenant() || c.cfg.Recover || r == nil {
		return
	}
	h, applied := c.savedHistoryOf(c.id), r.Applied().Revision
	if applied <= h.upTo {
		return
	}
	c.saved.applied = max(c.saved.applied, applied)
	if r.Load().Clearing > 0 { // the revision of that delete is not complete
		applied = max(h.upTo, r.Closed())
	}
	c.must(h.take(c.engineOn(t.node), c.id, kv.Range{}, applied))
}

// noteShard notes a shard that may be split off.
func (s *savedHistories) noteShard(shard kv.ShardID) {
	if !slices.Contains(s.children, shard) {
		s.children = append(s.children, shard)
	}
}

// all returns the commits of all shards, in the order of their revisions. Commits from
// before a split are in the histories of both shards.
func (s *savedHistories) all() []Commit {
	type place struct {
		revision kv.Revision
		sub      uint32
	}
	seen := map[place]bool{}
	var list []Commit
	for _, shard := range slices.Sorted(maps.Keys(s.byShard)) {
		h := s.byShard[shard]
		for _, commit := range slices.Concat(h.commits, h.unclosed) {
			writes := commit.Writes
			commit.Writes = nil
			for _, w := range writes {
				if at := (place{commit.Revision, w.Sub}); !seen[at] {
					seen[at] = true
					commit.Writes = append(commit.Writes, w)
				}
			}
			if len(commit.Writes) > 0 {
				list = append(list, commit)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b Commit) int {
		return cmp.Compare(a.Revision, b.Revision)
	})
	return list
}

func (c *tenant) savedHistoryOf(shard kv.ShardID) *savedHistory {
	h := c.saved.byShard[shard]
	if h == nil {
		h = &savedHistory{}
		c.saved.byShard[shard] = h
	}
	return h
}

// take adds a shard's commits in an engine, up to and including a revision.
func (h *savedHistory) take(
	e engine.Reader, shard kv.ShardID, keys kv.Range, upTo kv.Revision,
) error {
	commits, err := h.readNext(e, shard, keys, upTo)
	h.commits, h.upTo = append(h.commits, commits...), upTo
	return err
}

// takeUnclosed is take for revisions below which there may be more commits later.
func (h *savedHistory) takeUnclosed(
	e engine.Reader, shard kv.ShardID, keys kv.Range, upTo kv.Revision,
) error {
	commits, err := h.readNext(e, shard, keys, upTo)
	for _, commit := range commits {
		if !slices.ContainsFunc(h.unclosed, func(known Commit) bool {
			return known.Revision == commit.Revision && slices.Equal(known.Writes, commit.Writes)
		}) {
			h.unclosed = append(h.unclosed, commit)
		}
	}
	return err
}

// readNext returns the commits in an engine that follow the saved ones, up to and including a
// revision.
func (h *savedHistory) readNext(
	e engine.Reader, shard kv.ShardID, keys kv.Range, upTo kv.Revision,
) (commits []Commit, err error) {
	span := keyspace.HistorySpan(shard, h.upTo+1, upTo+1)
	it, err := e.NewIter(span.Start, span.End)
	if err != nil {
		return nil, err
	}
	for on := it.First(); on; on = it.Next() {
		rev, w, err := readWrite(e, it)
		// A split or a merge may bring entries whose versions another shard has saved and swept.
		if !keys.Contains(it.Value()) || errors.Is(err, engine.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, errors.Join(err, it.Close())
		}
		if n := len(commits); n == 0 || commits[n-1].Revision != rev {
			commits = append(commits, Commit{Revision: rev, Shard: shard})
		}
		last := &commits[len(commits)-1]
		last.Writes = append(last.Writes, w)
	}
	return commits, errors.Join(it.Error(), it.Close())
}

// readWrite returns the write of the history entry at an iterator.
func readWrite(e engine.Reader, entry engine.Iterator) (kv.Revision, Write, error) {
	_, rev, sub, err := keyspace.ParseHistoryKey(entry.Key())
	if err != nil {
		return 0, Write{}, err
	}
	stored, err := e.Get(keyspace.VersionKey(nil, entry.Value(), rev))
	if err != nil {
		return 0, Write{}, err
	}
	v, err := keyspace.ParseVersion(stored)
	return rev, Write{
		Sub: sub, Key: string(entry.Value()), Tombstone: v.Tombstone,
		Value: string(v.Value), Create: v.Create, Version: v.Count, Lease: v.Lease,
	}, err
}
