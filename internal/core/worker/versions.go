package worker

import (
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// routeVersions asks the shard of the first key for a page of its versions.
func (cs *calls) routeVersions(now wire.Instant, c *call) {
	req := *c.req.Versions
	shard := cs.shards().Locate(req.Keys.Start)
	req.Keys = req.Keys.Intersect(shard.Range)
	cs.askShard(now, c, shard.ID, wire.Request{Versions: &req})
}

// LastAssigned returns the cluster's revision if this worker assigns revisions, else 0.
func (w *Worker) LastAssigned() kv.Revision { return w.control.LastServed() }

// EachLedTenant visits the tenants whose revisions this worker assigns. It wakes none.
func (w *Worker) EachLedTenant(visit func(tenant kv.ShardID, last kv.Revision)) {
	for _, shard := range w.replicas.tenants() {
		if r := w.replicas.byShard[shard]; r.Leading() {
			visit(shard, r.Revisions().Last())
		}
	}
}
