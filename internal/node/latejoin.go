package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/member"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/transport"
	"github.com/miruvor/miruvor/internal/wire"
)

// errJoinsLate means that the directory is now that of a node that joins, and must be opened again.
var errJoinsLate = errors.New("the node joins the cluster instead of founding it")

// mayJoinLate reports whether the node began as a founder just because no member told it to join.
// It may still do that as long as it has no role.
func (r *resources) mayJoinLate() bool {
	return r.cfg.Cluster.MayFound && r.dir.desc.Node == 0 && r.dir.desc.Restored == nil
}

// findChangedCluster returns the answer of a member if the cluster is not the one that the settings
// found, so that greetings may never give the node a role. Otherwise it returns nil: a member of
// an unchanged cluster knows the present directory too, and takes that for an earlier one.
func findChangedCluster(ctx context.Context, c Config) *transport.Joined {
	joined, err := askMembers(ctx, c)
	if err != nil {
		return nil
	}
	m, err := placement.DecodeMap(joined.Map)
	isChanged := err == nil && (m.Version() > 1 || joined.Cluster != c.Cluster.id())
	if isChanged && !joined.Founding || c.Cluster.isRestored() {
		return joined
	}
	return nil
}

// joinLate asks the members again if an earlier start has left the directory without a role. It
// returns errJoinsLate if the node has joined.
func (r *resources) joinLate(ctx context.Context) error {
	id, known, err := member.LoadIdentity(r.engine)
	if err != nil || !known || id.Role != wire.RoleUndecided || !r.mayJoinLate() {
		return err
	}
	joined := findChangedCluster(ctx, r.cfg)
	if joined == nil {
		return context.Cause(ctx)
	}
	if err := member.Reset(r.engine); err != nil {
		return err
	}
	if err := r.dir.initialize(joined); err != nil {
		return err
	}
	return errJoinsLate
}

// stopToJoinLate stops a node without a role that is refused as a founder, but may join. Its next
// start does that.
func (m *membership) stopToJoinLate() {
	for m.role() == wire.RoleUndecided {
		if len(refusals(m.transport.Peers())) > 0 && findChangedCluster(m.stopping, m.cfg) != nil {
			m.fail(fmt.Errorf("the cluster exists already, but did not answer when this node "+
				"started. Start %s again with the same settings: it joins then", m.cfg.Name))
			return
		}
		select {
		case <-time.After(foundingPause):
		case <-m.stopping.Done():
			return
		}
	}
}
