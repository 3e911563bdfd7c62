package node

import (
	"context"
	"errors"
	"slices"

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

// findChangedCluster returns the answer of a member if the cluster has changed since its founding,
// so that greetings may never give the node a role. Otherwise it returns nil: a member of an
// unchanged cluster knows the present directory too, and takes that for an earlier one.
//
// It asks no node of another cluster, which may be there by mistake: asking makes a member.
func findChangedCluster(ctx context.Context, c Config) *transport.Joined {
	c.Cluster.Join = slices.DeleteFunc(slices.Clone(c.Cluster.Join), func(address string) bool {
		hello, err := askForCluster(ctx, c, address)
		return err != nil || hello.Cluster != c.Cluster.id()
	})
	if len(c.Cluster.Join) == 0 {
		return nil
	}
	joined, err := askMembers(ctx, c)
	if err != nil {
		return nil
	}
	m, err := placement.DecodeMap(joined.Map)
	if err == nil && (m.Version() > 1 && !joined.Founding || c.Cluster.isRestored()) {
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
