package worker

import (
	"errors"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/wire"
)

// UpdateMap gives the worker a shard map of the node. It ignores maps older than its
// own.
func (w *Worker) UpdateMap(now wire.Instant, m *placement.Map) { w.rpc.UpdateMap(now, m) }

// RefreshMap asks for a newer shard map, unless that is under way.
func (w *Worker) RefreshMap(now wire.Instant) { w.rpc.RefreshMap(now) }

// mapChanged publishes a newer shard map.
func (w *Worker) mapChanged(_ wire.Instant, m *placement.Map) {
	w.effects.Map = m
	w.revisions.oracleChanged()
	w.replicas.mapChanged()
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

// learnMap updates the worker with the map that the system shard has applied here.
func (w *Worker) learnMap(now wire.Instant) {
	if sys := w.Replica(kv.SystemShard); sys != nil {
		if m := sys.ClusterMap().Current(); m != nil {
			w.UpdateMap(now, m)
		}
	}
}

// storedMap returns the newest map here, if it is newer than the known one. It reads the one
// that the system shard has stored only if necessary: that takes long with many shards.
func (w *Worker) storedMap(known uint64) wire.Response {
	version, err := placement.StoredVersion(w.cfg.Engine)
	m := w.rpc.Map()
	if err == nil && version > max(known, m.Version()) {
		m = new(placement.Map)
		*m, err = placement.LoadMap(w.cfg.Engine)
	}
	switch {
	case err != nil:
		return wire.Response{Code: wire.CodeOf(err), Text: err.Error()}
	case m.Version() <= known:
		return wire.Response{
			MaintenanceResponse: wire.MaintenanceResponse{Map: &wire.MapResponse{}},
		}
	}
	return mapResponse(m)
}

func mapResponse(m *placement.Map) wire.Response {
	return wire.Response{MaintenanceResponse: wire.MaintenanceResponse{
		Map: &wire.MapResponse{Data: m.Encode()},
	}}
}
