package follow

import (
	"context"
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
)

const (
	tenantMoves = "it moves in or out, so a third cluster takes its writes; promote or delete it " +
		"in the primary. --force leaves it fenced here"
	tenantInDoubt = "it was moving in or out when the primary was lost, so a third cluster may " +
		"take its writes. To go on there, delete it here. To take writes here, stop that one, " +
		"and run miruvor alarm disarm with --tenant"
)

// moves reports whether another cluster than the primary takes the writes of a tenant.
func (s *Store) moves(r *record) bool {
	return r.Moves || s.tenant != nil && !r.Tied && r.Mode != wire.ModePrimary
}

// sourceMoves returns record.Moves, as the source of a tied tenant tells it now.
func (l link) sourceMoves(ctx context.Context) (bool, error) {
	if !l.record.Tied {
		return false, nil
	}
	theirs, err := askLineage(ctx, l.Range)
	return theirs.Moves, err
}

// fencedForMove returns the record that ends the forced promotion of a tenant that moves. This
// cluster has no credentials for the third one, so it can neither follow nor fence that.
func (s *Store) fencedForMove(r *record) record {
	return record{
		Mode: wire.ModeFenced, Epoch: r.Epoch, Generation: r.Generation, InDoubt: true,
		Fence: newFence(s.Standing().Cluster, s.cfg.Runtime.Random()),
	}
}

// fencedTenants names the tenants that a forced promotion leaves fenced, sorted.
func (s *Store) fencedTenants(ctx context.Context) (names []string) {
	for _, shard := range s.tenantsWith(isInCatalog) {
		if t, err := s.cfg.Host.Follower(ctx, shard.ID); err == nil {
			if r := t.known.Load(); r != nil && (r.Moves || r.InDoubt) {
				names = append(names, shard.Tenant.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}
