package placement

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Step is one automatic change of the map. Exactly one field besides Map is set.
type Step struct {
	Map Map
	// Replicas is the new number of replicas of each shard: see AdoptReplicas.
	Replicas int
	Widens   bool
	// Adopts has tenants that the map had lost: see AdoptTenants.
	Adopts []kv.ShardID
	Moves  []Move
	Grown  *Growth
	Shrunk *Shrinkage
}

// Step returns the most urgent change of the map, and false if none is due. Call Look before.
func (p *Planner) Step(now wire.Instant, m *Map, r *Reports) (Step, bool) {
	if next, adopted := m.AdoptTenants(r); len(adopted) > 0 {
		return Step{Map: next, Adopts: adopted}, true
	}
	if next, ok := m.AdoptReplicas(r); ok {
		return Step{Map: next, Replicas: next.System.Replicas}, true
	}
	if next, ok := m.Widen(r); ok {
		return Step{Map: next, Widens: true}, true
	}
	// While there are fewer shards than nodes, one round of moves can follow several splits.
	z := &p.saturation
	needsShards := z.splitsFurther() || len(z.shards) > 0 && len(m.Shards) < len(r.answered)
	if needsShards && len(p.absent) == 0 {
		if next, grown := p.Split(m, r); grown != nil || z.splitsFurther() {
			return Step{Map: next, Grown: grown}, grown != nil
		}
	}
	if next, moves := p.Next(now, m, r); len(moves) > 0 {
		return Step{Map: next, Moves: moves}, true
	}
	if next, grown := p.Split(m, r); grown != nil {
		return Step{Map: next, Grown: grown}, true
	}
	next, shrunk := p.Merge(m, r)
	return Step{Map: next, Shrunk: shrunk}, shrunk != nil
}

// The time between two steps while replicas move, while calls wait, and at rest.
const (
	stepPause          = time.Second
	stepPauseSaturated = 3 * time.Second
	stepPauseIdle      = 10 * time.Second
)

// ShardsPerPause scales the pauses between status rounds, whose cost grows with the shards: for
// each so many shards, a caller waits once more.
const ShardsPerPause = 1000

// Pause returns how long to wait after a step. moving is true while earlier moves are unfinished,
// for which the next ones wait.
func (p *Planner) Pause(m *Map, last *Step, moving bool) time.Duration {
	if len(last.Moves) > 0 || last.Replicas > 0 {
		return stepPause
	}
	pause := stepPauseIdle
	if moving || p.saturation.splitsFurther() {
		pause = stepPause
	} else if len(p.saturation.shards) > 0 {
		pause = stepPauseSaturated
	}
	pause *= time.Duration(1 + m.DataShardCount()/ShardsPerPause)
	if p.ReplaceAfter > 0 { // Look needs several calls in that time
		return max(stepPause, min(pause, p.ReplaceAfter/10))
	}
	return pause
}
