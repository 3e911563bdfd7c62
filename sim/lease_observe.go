package sim

import (
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
)

// Tenure is the life of a lease as the system shard's log has it, in true time: when
// any replica first had it, when its end began, and when it was gone. 0 is never.
type Tenure struct {
	Born, Dying, Gone Time
}

// regard records the changes of leases after a thread's pass, if its replica of the
// system shard is the first to have applied them.
func (c *tenant) regard(t *thread) {
	r := t.worker.Replica(c.id)
	if c.load.LeaseHolders == 0 && c.saved.leases == 0 || c.cfg.Recover || r == nil {
		return
	}
	if r.Leading() && r.Term() > c.saved.reign {
		c.saved.reign, c.saved.loading = r.Term(), true
		c.history.Reigns = append(c.history.Reigns, c.now)
	}
	if c.saved.loading && r.Leading() && r.Term() == c.saved.reign {
		c.history.Reigns[len(c.history.Reigns)-1] = c.now
		c.saved.loading = t.worker.LeaseLoad(r).Loading
	}
	if r.Applied().Index <= c.saved.regarded {
		return
	}
	c.saved.regarded = r.Applied().Index
	there := map[kv.LeaseID]bool{}
	err := r.LeaseRecords().Visit(func(id kv.LeaseID, rec *keyspace.LeaseRecord) {
		there[id] = true
		l := c.history.Leases[id]
		if l == nil {
			l = &Tenure{Born: c.now}
			c.history.Leases[id] = l
		}
		if rec.Revoking && l.Dying == 0 {
			l.Dying = c.now
		}
	})
	if err != nil {
		c.failf("%v: leases: %v", t.node.id, err)
	}
	for id, l := range c.history.Leases {
		if !there[id] && l.Gone == 0 {
			l.Gone = c.now
			if l.Dying == 0 {
				l.Dying = c.now
			}
		}
	}
}

// leaseless reports whether all leases have ended.
func (c *tenant) leaseless() bool {
	for _, l := range c.history.Leases {
		if l.Gone == 0 {
			return false
		}
	}
	return true
}
