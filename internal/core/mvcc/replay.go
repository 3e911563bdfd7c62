package mvcc

import (
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Replay turns versions that another cluster has written into effects for this one.
type Replay struct {
	layers
	// written has the last version of each key in the earlier effects.
	written map[string]keyspace.Version
}

// NewReplay returns a Replay for the revisions after one that the engine has.
func NewReplay(r engine.Reader, after kv.Revision) *Replay {
	return &Replay{
		layers:  layers{reader: r, at: after, scratch: new(scratch)},
		written: map[string]keyspace.Version{},
	}
}

// Link sets the PrevLease of the next write. It reports whether that is the successor of its
// key's last version, by invariant 2.
func (p *Replay) Link(w *Write) (follows bool, err error) {
	prev, found := p.written[string(w.Key)]
	if !found {
		var v version
		if v, found, err = p.read(w.Key); err != nil {
			return false, err
		}
		prev = v.Version
	}
	w.PrevLease, p.written[string(w.Key)] = prev.Lease, w.stored()
	switch wasLive := found && !prev.Tombstone; {
	case w.Undoes:
		return wasLive != w.Tombstone, nil
	case !wasLive:
		return w.Version == 1, nil
	}
	return w.Tombstone || w.Create == prev.Create && w.Version == prev.Count+1, nil
}
