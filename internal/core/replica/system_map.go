package replica

import (
	"encoding/binary"
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// ClusterMap has the map of the cluster, in the system shard: its nodes, and the nodes
// of each shard.
type ClusterMap struct {
	entryWaits
	reads      *reads
	oracleMark *OracleMark
	stored     *placement.Map
	levels     *placement.Levels
}

// SetLevels gives the component the worker's levels, which may change.
func (c *ClusterMap) SetLevels(levels *placement.Levels) { c.levels = levels }

// mapWaitsMax is far more than operators change at a time.
const mapWaitsMax = 64

// Current returns the map as of the last applied entry, nil if this is not the system shard.
// It must not be changed.
func (c *ClusterMap) Current() *placement.Map { return c.stored }

// load reads the map from the engine.
func (c *ClusterMap) load() error {
	if c.cfg.Shard != kv.SystemShard {
		return nil
	}
	m, err := placement.LoadMap(c.cfg.Engine)
	if errors.Is(err, engine.ErrNotFound) {
		return nil // a snapshot will bring it
	}
	c.stored = &m
	return err
}

// submit returns the map once it is certain that this replica still leads, or proposes the next.
func (c *ClusterMap) submit(now wire.Instant, from Origin, req *wire.MapRequest, out *Output) {
	switch {
	case c.cfg.Shard != kv.SystemShard:
		c.fail(from, kv.Invalid("map: shard %v does not keep it", c.cfg.Shard), out)
	case !c.canServe() || c.stored == nil:
		c.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
	case req.Once():
		c.replace(now, from, req.Next, out)
	case req.Known >= c.stored.Version():
		c.reads.confirm(now, from, mapResponse(nil), out)
	default:
		c.reads.confirm(now, from, mapResponse(c.stored.Encode()), out)
	}
}

func mapResponse(data []byte) *wire.Response {
	return &wire.Response{MaintenanceResponse: wire.MaintenanceResponse{
		Map: &wire.MapResponse{Data: data},
	}}
}

// replace proposes the next map.
func (c *ClusterMap) replace(now wire.Instant, from Origin, data []byte, out *Output) {
	next, err := placement.DecodeMap(data)
	switch {
	case err != nil:
		c.fail(from, kv.Invalid("map: %v", err), out)
	// This comes first: the other checks mean nothing for a change of an old map.
	case next.Version() != c.stored.Version()+1:
		c.answer(from, &wire.Response{Code: wire.CodeConflict}, out)
	case next.PlansMore(c.stored) && c.mode.Mode != wire.ModePrimary:
		c.fail(from, kv.Invalid("no shard is split while the cluster follows or is fenced"), out)
	case c.mode.Mode != wire.ModePrimary && !c.mode.Mode.Replays() && !next.HasTenantsOf(c.stored):
		c.fail(from, kv.Invalid("no tenant is changed while the cluster is fenced"), out)
	case len(c.waiting) >= mapWaitsMax:
		c.fail(from, kv.ErrTooManyRequests, out)
	default:
		c.proposeMap(now, from, &next, out)
	}
}

// proposeMap proposes next, if all members can read it. It records their level in the map.
func (c *ClusterMap) proposeMap(now wire.Instant, from Origin, next *placement.Map, out *Output) {
	next.System.Level = c.levels.Lowest(c.stored) // the worker's map may lack a member
	if next.System.Format > max(c.stored.System.Format, feature.FormatMin) {
		if err := feature.Histories.Check(next.System.Level); err != nil {
			c.fail(from, err, out)
			return
		}
	}
	c.propose(now, from, func(seq uint64) []byte {
		return append(binary.AppendUvarint([]byte{kindMap}, seq), next.Encode()...)
	}, out)
}

// apply replaces the map, unless another one was first.
func (c *ClusterMap) apply(b engine.Batch, e *raftpb.Entry, body []byte) error {
	in := recordReader{rest: body}
	seq := in.number()
	data := in.rest
	in.rest = nil
	if err := in.end("map"); err != nil {
		return err
	}
	next, err := placement.DecodeMap(data)
	if err != nil {
		return err
	}
	if next.Version() != c.stored.Version()+1 {
		c.respond(e, seq, &wire.Response{Code: wire.CodeConflict})
		return nil
	}
	if above := next.System.Above; above > c.oracleMark.mark {
		if err := c.oracleMark.put(b, e, above); err != nil {
			return err
		}
	}
	if len(c.waiting) > 0 {
		c.respond(e, seq, mapResponse(next.Encode()))
	}
	err, c.stored = placement.UpdateMap(b, c.stored, &next), &next
	return err
}
