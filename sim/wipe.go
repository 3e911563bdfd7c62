package sim

import (
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// wipeSomebody deletes a node's directory. A cluster survives that only for one node at
// a time: every shard must have all its voters, in their current directories.
func (c *faults) wipeSomebody() {
	if n := c.anybody(); c.whole() {
		c.wipe(n)
	}
}

// isMissing reports whether a replica's node is down, or has another directory.
func (c *faults) isMissing(rep placement.Replica) bool {
	n := c.nodes[rep.Node]
	return !n.serves() || rep.Incarnation != n.member.Identity().ReplicaIncarnation()
}

// wipe deletes a node's directory in a cluster that is whole, unless that forbids it otherwise.
func (c *faults) wipe(n *node) (wiped bool) {
	if c.cfg.Shape.Replicas < 3 || c.returning() || !n.mayEnd() || n.boot == 0 {
		return false
	}
	c.probe.struck(FaultWipe)
	n.crash(0)
	old := n.store
	n.format()
	n.wiped = true
	n.note("wipe", uint64(n.directory), 0)
	c.trace.sayf("%v lost its directory", n.id)
	c.restart(n)
	if !c.cfg.Memory && c.chance(c.cfg.Faults.PutBack) {
		c.after(c.between(100*time.Millisecond, 3*time.Second), func() { c.putBack(n, old) })
	}
	return true
}

// putBack gives a node its lost directory back, unless the cluster needs the new one:
// while the node's replicas are being replaced there, or once they have been.
func (c *faults) putBack(n *node, old store) {
	if c.healed || !n.serves() || n.holdsAny() && !c.whole() || n.isNeededForBirth() {
		return
	}
	if id, _, err := member.LoadIdentity(old.engine); err == nil && id.Role == wire.RoleUndecided {
		return // the directory was lost before the node had used it
	}
	c.probe.struck(FaultPutBack)
	meanwhile := n.member.Identity()
	n.crash(0)
	n.store, n.returned = old, true
	if err := member.Reinstate(n.engine, meanwhile.Incarnations()...); err != nil {
		c.failf("%v: its directory does not return: %v", n.id, err)
	}
	n.note("return", uint64(n.directory), 0)
	c.trace.sayf("%v has its directory back", n.id)
	c.restart(n)
}

// returning reports whether a directory that was put back still counts as lost: a node does
// not know of its return, or a leader has proposed a removal, which can't be taken back.
func (c *faults) returning() bool {
	for _, id := range c.order {
		n := c.nodes[id]
		if !n.returned || !n.serves() {
			continue
		}
		for _, other := range c.order {
			if o := c.nodes[other]; o != n && (!o.serves() || !o.knows(n) || o.changesMembers()) {
				return true
			}
		}
	}
	return false
}

// changesMembers reports whether a node's log has a change of members that is not applied.
func (n *node) changesMembers() bool {
	return slices.ContainsFunc(n.c.allShards(), func(s placement.Shard) bool {
		r := n.threadOf(s.ID).worker.Replica(s.ID)
		if r == nil {
			return false
		}
		log := n.log.Group(s.ID)
		last, _ := log.LastIndex()
		// There are none if a snapshot has replaced the log.
		entries, _ := log.Entries(r.Applied().Index+1, last+1, math.MaxUint64)
		return slices.ContainsFunc(entries, func(e *raftpb.Entry) bool {
			return e.GetType() == raftpb.EntryConfChange
		})
	})
}

// holdsAny reports whether a node that serves has a replica of any shard.
func (n *node) holdsAny() bool {
	return slices.ContainsFunc(n.c.allShards(), func(s placement.Shard) bool {
		return slices.ContainsFunc(n.threads, func(t *thread) bool {
			return t.worker.Replica(s.ID) != nil
		})
	})
}
