package worker

import (
	"errors"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// UpdateMap gives the worker a shard map of the node. It ignores maps older than its
// own.
func (w *Worker) UpdateMap(now wire.Instant, m *placement.Map) { w.rpc.UpdateMap(now, m) }

// RefreshMap asks for a newer shard map, unless that is under way.
func (w *Worker) RefreshMap(now wire.Instant) { w.rpc.RefreshMap(now) }

// mapChanged publishes a newer shard map.
func (w *Worker) mapChanged(_ wire.Instant, m *placement.Map) {
	w.effects.Map = m
	w.witnessing.mapChanged(m)
	w.revisions.oracleChanged()
	w.replicas.mapChanged()
	w.tenants.mapChanged()
	w.findSteps()
}

// findSteps finds the shards here that the map splits or merges.
func (w *Worker) findSteps() {
	for i := range w.steps {
		w.steps[i].find()
	}
}

// loadMap loads the shard map from the engine, if it has a replica of the system shard.
func (w *Worker) loadMap(now wire.Instant) error {
	m, err := placement.LoadMap(w.cfg.Engine)
	switch {
	case err == nil:
		w.rpc.UpdateMap(now, &m)
	case !errors.Is(err, engine.ErrNotFound):
		return err
	}
	return nil
}

// learnMap updates the worker with the map that the system shard has applied here. The leader
// announces it.
func (w *Worker) learnMap(now wire.Instant) {
	sys := w.Replica(kv.SystemShard)
	if sys == nil || sys.ClusterMap().Current() == nil {
		return
	}
	w.UpdateMap(now, sys.ClusterMap().Current())
	if sys.Leading() {
		w.system.announceMap(sys, &w.effects.Effects)
	}
}

// serveMap answers a request for the newest map here, with the map if it is newer than the known
// one. It reads the one that the system shard has stored only if necessary: that takes long with
// many shards.
func (w *Worker) serveMap(now wire.Instant, from replica.Origin, known uint64, hasReplica bool) {
	m := w.rpc.Map()
	if hasReplica {
		version, err := placement.StoredVersion(w.cfg.Engine)
		if err == nil && version > max(known, m.Version()) {
			m = new(placement.Map)
			*m, err = placement.LoadMap(w.cfg.Engine)
		}
		if err != nil {
			w.respond(from, wire.Response{Code: wire.CodeOf(err), Text: err.Error()})
			return
		}
	}
	resp := wire.MaintenanceResponse{Map: &wire.MapResponse{}}
	if m.Version() > known && (from.Node == w.cfg.Node || !w.holdsMap(now)) {
		resp.Map.Data = w.system.encoded.of(m)
	}
	w.respond(from, wire.Response{MaintenanceResponse: resp})
}

// encodedMap keeps the last encoding of a map, since all nodes ask for a new map at once.
type encodedMap struct {
	m    *placement.Map
	data []byte
}

// of returns the encoding of a map. It must not be modified.
func (e *encodedMap) of(m *placement.Map) []byte {
	if e.m != m {
		e.m, e.data = m, m.Encode()
	}
	return e.data
}
