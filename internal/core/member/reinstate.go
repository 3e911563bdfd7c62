package member

import (
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Reinstate lets a node use a directory again that was set aside, although its peers
// may know a newer one. Otherwise a founder would stop with ErrReplaced. The caller
// guarantees that e is the directory's engine and not an older copy, and that it has no
// replica that its shard has replaced.
//
// The node then continues as if it had been down: the directory has all votes and
// promises of its replicas, and as replica IDs are never reused, no other replica has
// voted under their IDs since.
//
// meanwhile are the incarnations of directories that the node has used in its place, as far as
// the caller knows them. The peers tell the node of others, but only once: a peer's directory
// that is set aside at that time, and returns later, may know one more.
func Reinstate(e engine.Engine, meanwhile ...kv.Incarnation) error {
	id, ok, err := LoadIdentity(e)
	if err == nil && (!ok || id.Role == wire.RoleUndecided) {
		err = fmt.Errorf("%w: the directory holds nothing yet", kv.ErrInvalid)
	}
	if err != nil {
		return err
	}
	id.Returns = true
	for _, other := range meanwhile {
		if !id.has(other) {
			id.Others = append(id.Others, other)
		}
	}
	return WriteIdentity(e, id)
}

// Incarnations returns those by which peers may know the directory.
func (id *Identity) Incarnations() []kv.Incarnation {
	return append(slices.Clone(id.Others), id.Incarnation)
}

// has reports whether an incarnation is that of the directory, or of one in whose place it has
// returned.
func (id *Identity) has(inc kv.Incarnation) bool {
	return inc == id.Incarnation || slices.Contains(id.Others, inc)
}

// WasSetAside reports whether the directory was set aside, and another one used.
func (id *Identity) WasSetAside() bool { return id.Returns || len(id.Others) > 0 }

// endReturn clears Returns once all peers know of the directory's return.
func (m *Member) endReturn() error {
	if !m.id.Returns || len(m.confirmed) < len(m.cfg.Peers) {
		return nil
	}
	m.id.Returns = false
	m.cfg.Logger.Info("this data directory was set aside, and is back", event.Repair)
	return WriteIdentity(m.cfg.Engine, m.id)
}

// isConfirmed reports whether a peer has answered that it knows no other directory of
// this node.
func (m *Member) isConfirmed(peer kv.NodeID) bool {
	_, ok := m.confirmed[peer]
	return ok
}
