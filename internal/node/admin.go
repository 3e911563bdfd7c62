package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// clusterAdmin changes the cluster's map for administrators: its nodes, and the
// placement of shards.
type clusterAdmin struct {
	*resources
	node adminNode
}

// adminNode has the methods of the node that clusterAdmin calls.
type adminNode interface {
	Statuses(ctx context.Context) ([]kv.StatusAnswer, error)
	Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error)
	isRunning(id kv.NodeID) bool
	replaceMap(ctx context.Context, next *placement.Map) (*placement.Map, error)
	RefreshMap(ctx context.Context) error
}

var _ kv.NodeAdmin = (*clusterAdmin)(nil)

// reports asks all nodes for their status.
func (a *clusterAdmin) reports(ctx context.Context) (*placement.Reports, error) {
	answers, err := a.node.Statuses(ctx)
	return placement.NewReports(answers), err
}

// errSkipChange is returned by a change that has nothing to do, and does not mind if the map is
// old. changeMap then returns nil without asking the leader.
var errSkipChange = errors.New("the map is left as it is")

// changeMap replaces the cluster's map by the result of change, which may also refuse, or return
// the map as it is. change gets this node's map, which may be old, and is then called again with
// a newer one. So each of these outcomes needs the leader of the system shard.
func (a *clusterAdmin) changeMap(
	ctx context.Context, change func(*placement.Map) (placement.Map, error),
) error {
	for began, refreshed := time.Now(), false; ; refreshed = true {
		m := a.namedMap()
		next, refusal := change(&m)
		replaces := refusal == nil && next.Version() != m.Version()
		switch {
		case errors.Is(refusal, errSkipChange):
			return nil
		case replaces:
			if err := a.proposeMap(ctx, &next, began); !errors.Is(err, kv.ErrConflict) {
				return err
			}
		case refreshed:
			return refusal
		}
		switch err := a.node.RefreshMap(ctx); {
		case err != nil && refusal != nil:
			// The refusal may name the nodes that are down. It is not wrapped: it may be wrong.
			return fmt.Errorf("%w; by this node's map, which may be old: %v", err, refusal)
		case err != nil:
			return err
		case a.shards.Map().Version() > m.Version():
		case !replaces:
			return refusal
		case !pauseMap(ctx): // a node of an earlier version may have answered with an old map
			return fmt.Errorf("%w: the cluster's map changes all the time", kv.ErrTimeout)
		}
	}
}

// changeShards is changeMap, and reports whether the map had the change already. The last call
// of change counts: only that one has got the map of the system shard.
func (a *clusterAdmin) changeShards(
	ctx context.Context, change func(*placement.Map) (placement.Map, error),
) (unchanged bool, err error) {
	err = a.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		next, err := change(m)
		unchanged = next.Version() == m.Version()
		return next, err
	})
	return unchanged, err
}

// proposeMap has the system shard replace the map. It retries if a node has just started, and
// returns kv.ErrConflict if another change came first.
func (a *clusterAdmin) proposeMap(ctx context.Context, next *placement.Map, began time.Time) error {
	for {
		replaced, err := a.node.replaceMap(ctx, next)
		switch {
		case err == nil:
			a.shards.Offer(replaced)
			return nil
		case !errors.Is(err, kv.ErrNotReady):
			return err
		case !a.awaitsGreeting(began):
			return a.explainNotReady(err)
		case !pauseMap(ctx):
			return err
		}
	}
}

// awaitsGreeting reports whether all nodes are connected, but one may not have told the leader its
// version since a time. It does so with its next greeting.
func (a *clusterAdmin) awaitsGreeting(since time.Time) bool {
	return time.Since(since) < 2*greetPause && a.threads.get() != nil &&
		a.absent(func(kv.NodeID) bool { return true }) == ""
}

// namedMap returns the map. If it has no nodes yet, the nodes of the configuration are
// added, and its number of replicas, which all of them share.
func (a *clusterAdmin) namedMap() placement.Map {
	m := *a.shards.Map()
	if len(m.Nodes) > 0 {
		return m
	}
	if m.System.Replicas = a.cfg.Cluster.Replicas; a.cfg.Cluster.Everywhere {
		m.System.Replicas = placement.Everywhere
	}
	for _, node := range a.listedNodes(&m) {
		m.Nodes = append(m.Nodes, placement.Node{ID: node.ID, Name: node.Name, Peer: node.Peer})
	}
	return m
}

// mapPause is the time between two attempts to change the map.
const mapPause = 50 * time.Millisecond

// pauseMap waits for mapPause. It reports false if ctx ends before.
func pauseMap(ctx context.Context) bool {
	select {
	case <-time.After(mapPause):
		return true
	case <-ctx.Done():
		return false
	}
}

// replaceMap asks the system shard to replace the cluster's map, and returns its
// current one.
func (s *store) replaceMap(ctx context.Context, next *placement.Map) (*placement.Map, error) {
	r, err := s.doAt(ctx, kv.SystemShard, worker.Request{
		Map: &wire.MapRequest{Next: next.Proposal()},
	})
	return r.Map, err
}

// RefreshMap makes this node's map at least as new as the cluster's was at the call. It fails
// unless the system shard has a leader that a majority follows.
func (s *store) RefreshMap(ctx context.Context) error {
	r, err := s.doAt(ctx, kv.SystemShard, worker.Request{
		Map: &wire.MapRequest{Known: s.shards.Map().Version(), Linearizable: true},
	})
	if err == nil {
		s.shards.Offer(r.Map)
	}
	return err
}
