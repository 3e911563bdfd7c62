package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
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
		case !sleep(ctx, pollPause):
			return fmt.Errorf("%w: the cluster's map changes all the time", kv.ErrTimeout)
		}
	}
}

// request is changeMap for a change that needs the status of all nodes. It reports whether the map
// had the change already. The last call of change counts: only that one has got the leader's map.
func (a *clusterAdmin) request(
	ctx context.Context, change func(*placement.Map, *placement.Reports) (placement.Map, error),
) (unchanged bool, err error) {
	err = a.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		reports, err := a.reports(ctx)
		if err != nil {
			return placement.Map{}, err
		}
		next, err := change(m, reports)
		unchanged = err == nil && next.Version() == m.Version()
		return next, err
	})
	return unchanged, err
}

// mapPollPause is the time between two looks at this node's own map.
const mapPollPause = 5 * time.Millisecond

// awaitMap returns the first map for which done is true, nil if ctx ends before.
func (a *clusterAdmin) awaitMap(
	ctx context.Context, done func(*placement.Map) bool,
) (m *placement.Map) {
	if !poll(ctx, mapPollPause, func() bool { m = a.shards.Map(); return done(m) }) {
		return nil
	}
	return m
}

// proposeMap has the system shard replace the map. It returns kv.ErrConflict if another change
// came first. It retries while a node that has just started may not have told the leader its level.
func (a *clusterAdmin) proposeMap(ctx context.Context, next *placement.Map, began time.Time) error {
	for {
		replaced, err := a.node.replaceMap(ctx, next)
		switch {
		case err == nil:
			a.shards.Offer(replaced)
			return nil
		case errors.Is(err, kv.ErrUncertain):
			return a.settleProposal(ctx, next, began, err)
		case !errors.Is(err, kv.ErrNotReady), a.threads.get() == nil:
			return err
		case time.Since(began) >= 2*greetPause, !sleep(ctx, pollPause):
			return err
		}
	}
}

// settleProposal is proposeMap after a proposal whose outcome is unknown, such as for an election.
// Only one map gets each version, so it is safe to propose next again. It returns the error unknown
// if there is no leader in time, or if a later map hides the outcome.
func (a *clusterAdmin) settleProposal(
	ctx context.Context, next *placement.Map, began time.Time, unknown error,
) error {
	ctx, cancel := context.WithDeadline(ctx, began.Add(a.cfg.RequestTimeout))
	defer cancel()
	current, err := a.node.replaceMap(ctx, next)
	if errors.Is(err, kv.ErrConflict) {
		err = a.node.RefreshMap(ctx)
		current = a.shards.Map()
	}
	if err != nil || current.Version() != next.Version() {
		return unknown
	}
	a.shards.Offer(current)
	proposed := *next
	proposed.System.Level = current.System.Level // the leader sets it
	if !bytes.Equal(proposed.Encode(), current.Encode()) {
		return kv.ErrConflict
	}
	return nil
}

// outage describes the nodes that this one does not reach.
func (a *clusterAdmin) outage() verdict.Outage {
	return verdict.Outage{Map: new(a.namedMap()), Runs: a.node.isRunning}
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
	m.Nodes = lifecycle.Listed(a.listedNodes(&m))
	return m
}

// replaceMap asks the system shard to replace the cluster's map, and returns its
// current one.
func (s *store) replaceMap(ctx context.Context, next *placement.Map) (*placement.Map, error) {
	r, err := s.doAt(ctx, kv.SystemShard, worker.Request{
		Map: &wire.MapRequest{Next: next.Encode()},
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
