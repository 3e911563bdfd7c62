package sim

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/mvcc"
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
		c.saveHistory(t, kv.ShardID(i+1))
	}
	for _, shard := range c.saved.children {
		c.saveHistory(t, shard)
	}
}

func (c *observer) saveHistory(t *thread, shard kv.ShardID) {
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

func (c *cluster) savedHistoryOf(shard kv.ShardID) *savedHistory {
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
	events, _, _, err := mvcc.ReadHistory(e, shard, mvcc.HistoryRange{
		After: h.upTo, UpTo: upTo, Keys: keys, EntriesMax: math.MaxInt, BytesMax: math.MaxInt,
	})
	for _, event := range events {
		last := len(commits) - 1
		if last < 0 || commits[last].Revision != event.Revision {
			commits = append(commits, Commit{Revision: event.Revision, Shard: shard})
			last++
		}
		w := Write{Sub: event.Sub, Key: string(event.KV.Key), Tombstone: event.Deleted}
		if !event.Deleted {
			w.Value, w.Create = string(event.KV.Value), event.KV.CreateRevision
			w.Version, w.Lease = event.KV.Version, event.KV.Lease
		}
		commits[last].Writes = append(commits[last].Writes, w)
	}
	return commits, err
}
