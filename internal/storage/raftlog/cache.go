package raftlog

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// entryOverheadBytes is the cache's overhead per entry.
const entryOverheadBytes = 128

func cachedBytes(entries []*raftpb.Entry) (n int64) {
	for _, e := range entries {
		n += int64(len(e.Data)) + entryOverheadBytes
	}
	return n
}

// recentFirst returns the index of the first cached entry, or last+1.
func (g *Group) recentFirst() uint64 {
	return g.last + 1 - uint64(len(g.recent))
}

// addRecent caches the newest entries. g.last must already include them.
func (g *Group) addRecent(entries []*raftpb.Entry) {
	if len(entries) == 0 {
		g.cutRecent(0)
		return
	}
	g.recent = append(g.recent, entries...)
	g.countRecent(cachedBytes(entries))
}

// dropRecent evicts the oldest n cached entries.
func (g *Group) dropRecent(n int) {
	g.countRecent(-cachedBytes(g.recent[:n]))
	clear(g.recent[:n])
	g.recent = g.recent[n:]
	if len(g.recent) == 0 {
		g.recent = nil
	}
}

// Cached reports whether the group has cached entries.
func (g *Group) Cached() bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return len(g.recent) > 0
}

// Uncache evicts the entries up to and including upTo. They can still be read from disk.
func (g *Group) Uncache(upTo uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if first := g.recentFirst(); upTo >= first {
		g.dropRecent(int(min(upTo, g.last) - first + 1))
	}
}

// cutRecent truncates the cache to its oldest n entries.
func (g *Group) cutRecent(n int) {
	g.countRecent(-cachedBytes(g.recent[n:]))
	clear(g.recent[n:])
	g.recent = g.recent[:n]
}

func (g *Group) countRecent(bytes int64) {
	g.recentBytes += bytes
	g.log.cached.Add(bytes)
}

// evict shrinks the cache to CacheBytes. It visits the groups round-robin and evicts the
// older half of each.
func (l *Log) evict() {
	groups := l.groupList()
	for idle := 0; l.cached.Load() > l.opts.CacheBytes && idle < len(groups); {
		l.evictHand = (l.evictHand + 1) % len(groups)
		if idle++; groups[l.evictHand].evictHalf() {
			idle = 0
		}
	}
}

// evictHalf evicts the older half of the cached entries, and reports whether there were any.
func (g *Group) evictHalf() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := len(g.recent)
	if n > 0 {
		g.dropRecent((n + 1) / 2)
	}
	return n > 0
}

// protoBytes is proto.Size of an entry, which is how raft counts.
func protoBytes(e *raftpb.Entry) uint64 {
	n := 0
	if e.Type != nil {
		n += 1 + protowire.SizeVarint(uint64(*e.Type))
	}
	if e.Term != nil {
		n += 1 + protowire.SizeVarint(*e.Term)
	}
	if e.Index != nil {
		n += 1 + protowire.SizeVarint(*e.Index)
	}
	if e.Data != nil {
		n += 1 + protowire.SizeVarint(uint64(len(e.Data))) + len(e.Data)
	}
	return uint64(n)
}
